"""Verifies the parts of an Excel workbook (the files in its zip archive), and checks their sizes before parsing.

openpyxl builds several objects for each style and string, which takes minutes for a bloated workbook. So this module
reads those two parts itself.
"""

import io
import zipfile
from typing import IO, Any, Final
from xml.etree.ElementTree import fromstring, iterparse

from openpyxl.styles.numbers import BUILTIN_FORMATS
from openpyxl.xml.constants import ARC_STYLE, SHEET_MAIN_NS

from trizone.formats.rows import FileError
from trizone.formats.zip_files import CheckedZip

UNPACKED_BYTES_MAX: Final = 512 << 20
STRINGS_BYTES_MAX: Final = 64 << 20
STRINGS_MAX: Final = 2_000_000
"""The most shared strings. A plain one takes two XML elements, so their part may have twice as many elements."""
PART_BYTES_MAX: Final = 16 << 20
"""The limit for each other part that is read whole, such as the styles."""
PART_ELEMENTS_MAX: Final = 200_000
STYLE_ELEMENTS_MAX: Final = 1_000_000
"""Excel allows 65,490 styles, each of which may have its own font, fill and border."""
FORMAT_LENGTH_MAX: Final = 255
"""Excel's limit."""

_PIECE_BYTES: Final = 1 << 20
_ADVICE: Final = "save the sheet as CSV"
_STRING: Final = f"{{{SHEET_MAIN_NS}}}si"
_RUN: Final = f"{{{SHEET_MAIN_NS}}}r"
_TEXT: Final = f"{{{SHEET_MAIN_NS}}}t"


class WorkbookParts(CheckedZip):
    """A workbook whose parts all have the right checksums. Raises FileError, and the errors of zip files and XML."""

    def __init__(self, file: IO[bytes]) -> None:
        super().__init__(file)
        if sum(entry.file_size for entry in self.infolist()) > UNPACKED_BYTES_MAX:
            raise FileError(f"The workbook is larger than {UNPACKED_BYTES_MAX >> 20} MB when unpacked; {_ADVICE}")
        for entry in self.infolist():
            if entry.compress_type not in (zipfile.ZIP_STORED, zipfile.ZIP_DEFLATED):
                raise ValueError("it is not compressed as Excel does")
            with self.open(entry) as part:
                while part.read(_PIECE_BYTES):
                    pass  # zipfile verifies the checksum at the end

    def stream(self, name: str) -> IO[bytes]:
        """Open a part with XML. Entities are refused, because they can multiply its size."""
        part = self.open(name)
        if b"<!ENTITY" in part.read(_PIECE_BYTES).replace(b"\0", b""):  # without the zeros, UTF-16 matches too
            raise ValueError("it defines XML entities")
        part.close()
        return self.open(name)

    def read(self, name: Any, _password: bytes | None = None) -> bytes:
        """Return a part's content. This overrides `ZipFile.read`, so that the limits apply to what openpyxl reads."""
        return self._whole(name, PART_BYTES_MAX, PART_ELEMENTS_MAX)

    def number_formats(self) -> list[str]:
        """Return the number format of each style of cells."""
        if ARC_STYLE not in self.namelist():
            return []
        styles = fromstring(self._whole(ARC_STYLE, PART_BYTES_MAX, STYLE_ELEMENTS_MAX))
        formats = BUILTIN_FORMATS | {
            int(each.attrib["numFmtId"]): each.get("formatCode", "")[:FORMAT_LENGTH_MAX]
            for each in styles.iterfind("{*}numFmts/{*}numFmt")
        }
        return [formats.get(int(each.get("numFmtId", 0)), "") for each in styles.iterfind("{*}cellXfs/{*}xf")]

    def shared_strings(self, name: str) -> list[str]:
        """Return the strings that cells refer to, without their formatting and phonetic guides."""
        content = self._whole(name, STRINGS_BYTES_MAX, 2 * STRINGS_MAX + 1)
        strings = []
        if content.count(b"<si") > STRINGS_MAX:
            raise FileError(f"The workbook has more than {STRINGS_MAX:,} different strings; {_ADVICE}")
        for _, element in iterparse(io.BytesIO(content)):
            if element.tag == _STRING:
                text = "".join([each.findtext(_TEXT, "") for each in (element, *element.findall(_RUN))])
                strings.append(text.replace("x005F_", ""))  # an escaped underscore is _x005F_
                element.clear()
        return strings

    def _whole(self, name: str, bytes_max: int, elements_max: int) -> bytes:
        """Return a part's content. Raises FileError if it has too many bytes or XML elements."""
        size = self.getinfo(name).file_size
        if size > bytes_max:
            raise FileError(f"The workbook's {name[:100]} is larger than {bytes_max >> 20} MB when unpacked; {_ADVICE}")
        with self.stream(name) as part:
            content = part.read(size)  # without a size, zipfile unpacks up to 1 GB and then cuts
        elements = content.count(b"<") - content.count(b"</")
        if content.startswith(b"<?"):  # the XML declaration
            elements -= 1
        if elements > elements_max:
            raise FileError(f"The workbook's {name[:100]} has more than {elements_max:,} XML elements; {_ADVICE}")
        return content
