"""Maps browsers to sessions, which hold their users' credentials.

Every user of the machine can reach the console on loopback, so a browser must present its session's secret token.
"""

import secrets
from collections.abc import Mapping
from typing import Final

from starlette.requests import Request
from starlette.responses import RedirectResponse, Response

from trizone.console.session import ConsoleSession

SESSIONS_MAX: Final = 100


def check_sign_in(fields: Mapping[str, str]) -> None:
    """Raises ValueError with the label of a field whose value cannot be sent in a header."""
    for label, value in fields.items():
        if wrong := [character for character in value if not " " <= character <= "~"]:
            raise ValueError(f"{label} cannot contain {wrong[0]!r}.")


class SignIns:
    """Credentials stay in this process's memory. A browser without a token gets the `anonymous` session."""

    def __init__(self, anonymous: ConsoleSession, port: int) -> None:
        self.anonymous = anonymous
        self._cookie = f"trizone-console-{port}"  # browsers share cookies among the ports of a host
        self._sessions: dict[str, ConsoleSession] = {}

    def add(self, session: ConsoleSession, token: str = "") -> str:
        """Register a session and return its token, by default a new one. Beyond the limit, sign out the oldest."""
        token = token or secrets.token_urlsafe()
        self._sessions[token] = session
        if len(self._sessions) > SESSIONS_MAX:
            self.remove(next(iter(self._sessions.values())))
        return token

    def remove(self, session: ConsoleSession) -> None:
        """Sign out."""
        self._sessions = {token: each for token, each in self._sessions.items() if each is not session}
        session.close()

    def session_of(self, request: Request) -> ConsoleSession:
        """The session that the request's cookie names."""
        return self._sessions.get(request.cookies.get(self._cookie, ""), self.anonymous)

    async def enter(self, token: str = "") -> Response:
        """The route that moves a token from the address into a cookie."""
        response = RedirectResponse("/", 303)
        if token in self._sessions:
            response.set_cookie(self._cookie, token, httponly=True, samesite="lax")
        return response
