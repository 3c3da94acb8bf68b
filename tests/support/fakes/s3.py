"""Scripted HTTP servers on loopback that stand in for S3, its sources of credentials and a proxy."""

import select
import socket
import ssl
import threading
from contextlib import contextmanager, suppress
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer


class _Handler(BaseHTTPRequestHandler):
    def respond(self):
        self.body = self.rfile.read(int(self.headers.get("content-length", 0))).decode()
        self.server.requests.append(self)
        answer = self.server.answer(self)
        status, text = answer if isinstance(answer, tuple) else (200, answer)
        self.send_response(status)
        self.send_header("content-length", str(len(text.encode())))
        self.end_headers()
        self.wfile.write(text.encode())

    do_GET = do_PUT = do_POST = respond  # noqa: N815

    def do_CONNECT(self):
        """Open a tunnel to a port on loopback, whatever the host's name."""
        self.server.requests.append(self)
        with socket.create_connection(("127.0.0.1", int(self.path.rpartition(":")[2]))) as server, suppress(OSError):
            self.wfile.write(b"HTTP/1.1 200 OK\r\n\r\n")
            peers = {server: self.connection, self.connection: server}
            while data := (source := select.select(list(peers), [], [])[0][0]).recv(1 << 16):
                peers[source].sendall(data)

    def log_message(self, *_):
        pass


@contextmanager
def scripted(answer, tls_files=None):
    """Yield a server with `url` and `requests`. `answer` maps a request to a text, or to a status and a text."""
    with ThreadingHTTPServer(("127.0.0.1", 0), _Handler) as server:
        if tls_files:
            context = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
            context.load_cert_chain(*tls_files)
            server.socket = context.wrap_socket(server.socket, server_side=True)
        server.answer, server.requests = answer, []
        server.url = f"{'https' if tls_files else 'http'}://127.0.0.1:{server.server_port}"
        threading.Thread(target=server.serve_forever, args=(0.01,)).start()
        try:
            yield server
        finally:
            server.shutdown()
