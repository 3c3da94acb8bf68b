"""Signs outgoing requests with Signature Version 4."""

import hashlib
import hmac
from collections.abc import Mapping
from typing import NamedTuple

from trizone.cluster.security import sigv4


class SigningKey(NamedTuple):
    """An access key, and the region and service to sign for."""

    access_key: str
    secret: str
    region: str
    service: str = sigv4.SERVICE
    session_token: str = ""


def signed_headers(
    key: SigningKey, now: float, method: str, path: str, headers: Mapping[str, str], body: bytes
) -> dict[str, str]:
    """Return `headers` with the date, any session token, and a signature of them all.

    The names of `headers` are in lower case, and include the host. `path` is percent-encoded, and may have a query.
    """
    path, _, query = path.partition("?")
    date = sigv4.iso(now)
    token = {"x-amz-security-token": key.session_token} if key.session_token else {}
    headers = dict(sorted({**headers, **token, "x-amz-date": date}.items()))
    scope, names = f"{date[:8]}/{key.region}/{key.service}/aws4_request", ";".join(headers)
    lines = "".join(f"{name}:{value}\n" for name, value in headers.items())
    digest = hashlib.sha256(body).hexdigest().encode()
    encoded = (path if key.service == "s3" else path.replace("%", "%25")).encode()  # only S3 signs a path as it is
    ordered = sigv4.canonical_query(query.encode())
    request = sigv4.canonical_request(method.encode(), encoded, ordered, lines.encode(), names.encode(), digest)
    text = f"{sigv4.ALGORITHM}\n{date}\n{scope}\n{hashlib.sha256(request).hexdigest()}"
    signature = hmac.digest(sigv4.signing_key(key.secret.encode(), scope.split("/")), text.encode(), "sha256").hex()
    credential = f"Credential={key.access_key}/{scope}, SignedHeaders={names}, Signature={signature}"
    return {**headers, "authorization": f"{sigv4.ALGORITHM} {credential}"}
