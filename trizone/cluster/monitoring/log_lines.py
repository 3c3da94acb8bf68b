"""The log of a process: structured lines that carry the request's id."""

import logging
import re
import sys
from contextvars import ContextVar
from datetime import UTC, datetime
from urllib.parse import quote

import msgspec

request_id: ContextVar[str] = ContextVar("request_id", default="")
"""x-amzn-requestid of the request that is being worked on; empty outside of one."""

AUDIT_LOGGER = "trizone.audit"
WORD_LENGTH_MAX = 400
# A line of a traceback that begins with a digit is indented, so that it cannot pass for a log line with its time.
_LIKE_A_TIME = re.compile(r"(?<=[\r\n])(?=[0-9])")

# A LogRecord's standard attributes. All others came through `extra` and are logged.
_OWN_MEMBERS = frozenset(vars(logging.LogRecord("", 0, "", 0, "", (), None))) | {"message", "asctime", "taskName"}


def log_word(text: str, length_max: int = WORD_LENGTH_MAX) -> str:
    """Return a client's text as one word of bounded length, which cannot pass for another field or line.

    Names and ARNs stay as they are. Spaces, quotes, `=` and all but printable ASCII are percent-encoded.
    """
    word = quote(text[: length_max + 1], safe=":/,@*+[]", errors="backslashreplace")
    return word if len(word) <= length_max else word[:length_max] + "..."


def _on_one_line(text: str) -> str:
    """Escape line breaks and other invisible characters, since a message may quote a client."""
    return text if text.isprintable() else "".join(each if each.isprintable() else repr(each)[1:-1] for each in text)


def _members(record: logging.LogRecord) -> dict[str, object]:
    """What the caller gave in `extra`, and the request's id."""
    members = {name: value for name, value in vars(record).items() if name not in _OWN_MEMBERS}
    if current := request_id.get():
        members.setdefault("request_id", current)
    return members


def _time(record: logging.LogRecord) -> str:
    moment = datetime.fromtimestamp(record.created, UTC)
    return moment.isoformat(timespec="milliseconds").removesuffix("+00:00") + "Z"


class JsonFormatter(logging.Formatter):
    """One JSON object a line: time, level, service, logger, message, and what `extra` holds."""

    def __init__(self, service: str) -> None:
        super().__init__()
        self._service = service

    def format(self, record: logging.LogRecord) -> str:
        """The line."""
        line: dict[str, object] = {
            "time": _time(record),
            "level": record.levelname.lower(),
            "service": self._service,
            "logger": record.name.removeprefix("trizone."),
            "message": record.getMessage(),
            **_members(record),
        }
        if record.exc_info:
            line["exception"] = self.formatException(record.exc_info)
        return msgspec.json.encode(line, enc_hook=str).decode()


class ConsoleFormatter(logging.Formatter):
    """A line for people: time, level, service, message, then name=value."""

    def __init__(self, service: str) -> None:
        super().__init__()
        self._service = service

    def format(self, record: logging.LogRecord) -> str:
        """The line."""
        members = "".join(f" {name}={value}" for name, value in _members(record).items())
        line = f"{_time(record)} {record.levelname.lower():7} {self._service} {record.getMessage()}{members}"
        if not record.exc_info:
            return _on_one_line(line)
        return f"{_on_one_line(line)}\n{_LIKE_A_TIME.sub(' ', self.formatException(record.exc_info))}"


def configure_logging(format: str, level: str, service: str) -> None:  # noqa: A002
    """Send all logs to stderr. `format` is "json" or "console", `level` a level's name in small letters.

    Audit lines are written at every level.
    """
    handler = logging.StreamHandler(sys.stderr)
    handler.setFormatter(JsonFormatter(service) if format == "json" else ConsoleFormatter(service))
    root = logging.getLogger()
    root.handlers[:] = [handler]
    root.setLevel(level.upper())
    logging.getLogger(AUDIT_LOGGER).setLevel(logging.INFO)
