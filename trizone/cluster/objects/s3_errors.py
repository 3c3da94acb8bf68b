"""Translates the error documents of an S3-compatible server. Pure.

Only a document's code and message are repeated. Its other elements may quote the request's credentials.
"""

import html
import re

from trizone.cluster.objects.store import AccessDeniedError, NoSuchBucketError, ObjectStoreError, StoreUnavailableError

_WRONG_REGION = ("Received redirect without LOCATION", "PermanentRedirect", "HeaderMalformed")


def bucket_error(text: str) -> ObjectStoreError | None:
    """Return the error for a text that says that the bucket is missing or in another region."""
    if "<Code>NoSuchBucket<" in text:
        return NoSuchBucketError("The specified bucket does not exist (Service: Amazon S3; Status Code: 404)")
    if any(sign in text for sign in _WRONG_REGION):
        return _wrong_region()
    return None


def error_of_answer(status: int, text: str) -> ObjectStoreError:
    """Return the error for the status and body of a failed listing."""
    if error := bucket_error(text):
        return error
    if status in (301, 302, 307, 308):
        return _wrong_region()
    if status in (401, 403):
        return AccessDeniedError(refusal_in(text))
    kind = ObjectStoreError if status == 400 and "RequestTimeout" not in text else StoreUnavailableError
    return kind(_described(text, "The bucket cannot be listed", status))


def refusal_in(text: str) -> str:
    """Return the message and code of the document with which S3 denies access."""
    return _described(text, "Access Denied", 403)


def _described(text: str, default: str, status: int) -> str:
    code, message = re.search(r"<Code>([\w.]{1,100})<", text), re.search(r"<Message>([^<]{1,500})", text)
    cause = html.unescape(message[1]) if message else default
    named = f"; Error Code: {code[1]}" if code else ""
    return f"{cause} (Service: Amazon S3; Status Code: {status}{named})"


def _wrong_region() -> ObjectStoreError:
    return ObjectStoreError("The bucket is in another region; set s3_region and s3_endpoint to that region's")
