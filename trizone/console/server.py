"""Serves the console on a listening socket."""

import asyncio
import gc
import os
import signal
import socket
import sys
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

import uvicorn
from fastapi import FastAPI
from nicegui import app, ui

from trizone.console.guard import OriginGuard
from trizone.console.pages.routes import add_pages
from trizone.console.session import CREDENTIAL_VARIABLES, ConsoleSession
from trizone.console.sign_ins import SignIns
from trizone.toolkit.client.target import Endpoint

STATIC = Path(__file__).parent / "static"
THREADS_MAX = 128
"""Pages wait for the cluster in threads. Python's default is six on two cores, which a few slow searches occupy."""
SWITCH_INTERVAL_S = 0.001
"""The GIL's switch interval. It is short because after each system call, a page waits this long for every busy job."""


def serve(listener: socket.socket, endpoint: Endpoint, region: str, token: str) -> None:
    """Run until SIGINT or SIGTERM. A browser that presents `token` uses the credentials in the environment."""
    sign_ins = SignIns(ConsoleSession(endpoint, region), listener.getsockname()[1])
    if token:
        credentials = [os.environ.get(name, "") for name in CREDENTIAL_VARIABLES]
        sign_ins.add(ConsoleSession(endpoint, region, credentials), token)
    application = FastAPI(openapi_url=None)
    application.get("/enter")(sign_ins.enter)
    add_pages(sign_ins)
    app.on_startup(lambda: asyncio.get_running_loop().set_default_executor(ThreadPoolExecutor(THREADS_MAX, "page")))
    sys.setswitchinterval(SWITCH_INTERVAL_S)
    ui.add_head_html(f"<style>{(STATIC / 'console.css').read_text(encoding='utf-8')}</style>", shared=True)
    ui.run_with(
        application,
        title="Trizone",
        favicon=STATIC / "logo.svg",
        language="en-US",
        dark=None,
        tailwind=False,  # it would compile in the browser on every page
        binding_refresh_interval=None,
        gzip_middleware_factory=None,
        reconnect_timeout=30,
        show_welcome_message=False,
    )
    # Uvicorn raises the signal again when it has stopped. A normal exit deletes the temporary files.
    signal.signal(signal.SIGTERM, lambda *_: sys.exit())
    gc.freeze()  # later collections need not scan the objects of the start-up
    config = uvicorn.Config(
        OriginGuard(application), log_level="warning", proxy_headers=False, timeout_graceful_shutdown=1
    )
    uvicorn.Server(config).run([listener])
