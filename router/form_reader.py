"""Recognises the requests whose keys can travel in groups, and remembers their forms (`core/forms.py`)."""

from collections.abc import Sequence
from typing import TYPE_CHECKING, Any, Final

import msgspec
import orjson

from trizone.api.http.messages import HttpRequest
from trizone.router.core.api import Operation
from trizone.router.core.context import RequestContext
from trizone.router.core.forms import Form, KeySource, WantedRow

if TYPE_CHECKING:
    from trizone.router.access.guard import Guard
    from trizone.router.core.principal import Principal

TEXT_BYTES_MAX: Final = 8 << 10
"""A request with a longer form is left to the operation."""
FORMS_BYTES_MAX: Final = 16 << 20
"""All of an operation's forms are forgotten once they take about this much memory."""
FORM_BYTES, BYTES_PER_TEXT_BYTE = 2 << 10, 16
"""An upper bound on a form's memory: a fixed part, and one for its text and the decoded JSON."""


class KnownForm(msgspec.Struct, eq=False):
    """A valid form, with the names under which its requests are counted, and the turn of its last check."""

    form: Form
    operation: str
    table: str
    may_group: bool
    turn: int


type KeyedRequest = tuple[KnownForm, Sequence[WantedRow], Principal | None]
"""A request's form, its rows, and its sender if there is a guard."""


class FormReader:
    """Reads the requests for one operation that has a `form`."""

    def __init__(self, operation: Operation, context: RequestContext, guard: Guard | None) -> None:
        assert operation.spec.form is not None
        self._new_form = operation.spec.form
        self._text_of = operation.spec.form.text_of
        self._operation = operation
        self._context = context
        self._guard = guard
        self._forms: dict[bytes, KnownForm] = {}
        self._bytes = 0

    def read(self, request: HttpRequest, turn: int) -> KeyedRequest | None:
        """Return what a valid and permitted request asks for. For any other, return None or raise any exception.

        The catalog is consulted once for each form and `turn`, so pass a new number whenever it may have changed.
        """
        if b"origin" in request.headers or request.method != b"POST" or request.is_abandoned:
            return None
        body = orjson.loads(request.body)
        known = self._forms.get(text := self._text_of(body))
        if (known is None or known.turn != turn) and (known := self._checked(request, body, text, turn)) is None:
            return None
        if not (known.may_group and (rows := known.form.rows_of(body))):
            return None
        if self._guard is None:
            return known, rows, None
        caller = self._guard.permitted(request, self._operation, body)
        return None if caller is None else (known, rows, caller)

    def _checked(self, request: HttpRequest, body: dict[str, Any], text: bytes, turn: int) -> KnownForm | None:
        """Return the request's form by the present catalog. Only a known sender gets a new one. Raises ApiError."""
        known = self._forms.get(text)
        if known is not None and all(map(self._is_current, known.form.sources)):
            known.turn = turn
            return known
        if len(text) > TEXT_BYTES_MAX or not (
            self._guard is None or self._guard.is_authentic(request, self._operation)
        ):
            return None
        self._operation.shape.validate(body)  # it drops null and unknown members, which later requests would keep
        form = self._new_form(body, self._context)
        may_group = self._text_of(body) == text and all(map(_may_group, form.sources))
        known = KnownForm(form, self._operation.name, body.get("TableName", ""), may_group, turn)
        self._remember(text, known)
        return known

    def _remember(self, text: bytes, known: KnownForm) -> None:
        size = FORM_BYTES + BYTES_PER_TEXT_BYTE * len(text)
        if self._bytes + size > FORMS_BYTES_MAX:
            self._forms, self._bytes = {}, 0
        self._bytes += size
        self._forms[bytes(memoryview(text))] = known  # a copy, without the spare room of orjson's buffer

    def _is_current(self, source: KeySource) -> bool:
        catalog, table = self._context.catalog, source.table
        return catalog.find(table.name) is table and not catalog.key_refusal(table)


def _may_group(source: KeySource) -> bool:
    """Return False if vectors change what a read is charged, or if it must first wait for other regions."""
    return not (source.table.vector_indexes or (source.consistent and source.table.journal is not None))
