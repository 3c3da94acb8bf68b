"""Asks for an access key when the cluster enforces authentication."""

import asyncio

from nicegui import ui

from trizone.console.pages.widgets import ActionButton, ProblemLine, card, text, text_field
from trizone.console.session import ConsoleSession
from trizone.console.sign_ins import SignIns, check_sign_in


def sign_in_page(sign_ins: SignIns, refusal: str) -> None:
    """Draw the sign-in form. `refusal` says why the browser's earlier credentials do not work, or is empty."""

    async def submit() -> None:
        with problem.catching():
            # These three go into HTTP headers, which limits their characters. The secret only signs.
            check_sign_in({field.props["label"]: field.value.strip() for field in (key, token, region)})
            credentials = [field.value.strip() for field in (key, secret, token)]
            session = ConsoleSession(sign_ins.anonymous.endpoint, region.value.strip(), credentials)
            if reason := await asyncio.to_thread(session.refusal):
                session.close()
                raise ValueError(reason)
            # That route stores the new session's token in a cookie.
            ui.navigate.to(f"/enter?token={sign_ins.add(session)}")

    with card("Sign in").classes("narrow"):
        text("This cluster needs an access key. The command trizone user create prints one.", "muted")
        key = text_field("Access key ID").props("autofocus")
        secret = text_field("Secret access key").props("type=password")
        token = text_field("Session token (optional)").props("type=password")
        region = text_field("Region", sign_ins.anonymous.options.region)
        problem = ProblemLine()
        problem.text = refusal
        button = ActionButton("Sign in", submit, "primary")
    for field in (key, secret, token, region):
        field.on("keydown.enter", button.press, [])
