"""The sidecar's address and API token."""

import os
import re
from dataclasses import dataclass
from urllib.parse import unquote, urlsplit

from ._errors import InvalidRequest, Unavailable
from ._network import out_of_descriptors, raise_if_from_application

DEFAULT_URL = "http://127.0.0.1:5625"
VALID_TOKEN = re.compile(r"[ -~]+")
VALID_TOKEN_FILE = re.compile(rb"([!-~]+)[\r\n]*")  # what the sidecar accepts
MAX_TOKEN_FILE_SIZE = 65536


@dataclass(frozen=True)
class Address:
    url: str
    host_header: str
    host: str = ""
    port: int = 0
    path: str = ""  # of a Unix socket


def parse_url(url: str | None) -> Address:
    # The message does not quote the URL, which may contain a password.
    invalid = InvalidRequest("invalid sidecar URL: use http://host:port or unix:///path (HTTPS is not supported)")
    try:
        parts = urlsplit(url or os.environ.get("LOCKSIDECAR_URL") or DEFAULT_URL)
        port = 80 if parts.port is None else parts.port
        host = (parts.hostname or "").encode("idna").decode()
    except ValueError:
        raise invalid from None

    if "@" in parts.netloc or parts.query or parts.fragment or not parts.netloc.isascii():
        raise invalid
    if parts.scheme == "http" and host and not parts.path.strip("/"):
        return Address("http://" + parts.netloc, parts.netloc, host=host, port=port)
    if parts.scheme == "unix" and not parts.netloc and parts.path.startswith("/") and not parts.path.endswith("/"):
        return Address("unix://" + parts.path, "localhost", path=unquote(parts.path))
    raise invalid


class Token:
    def __init__(self, token: str | None) -> None:
        if token is not None and not VALID_TOKEN.fullmatch(token):
            raise InvalidRequest("the API token must be one line of printable ASCII")
        self._token = token
        self._path = os.environ.get("LOCKSIDECAR_API_TOKEN_FILE")
        self._last_read: str | None = None

    def __getstate__(self) -> dict[str, str | None]:
        """Omits the file's content, because a pickle may be stored in a task queue."""
        return {**vars(self), "_last_read": None}

    def get(self) -> str | None:
        """Returns the token, if there is one. Its file is read each time, because it can be rotated."""
        if self._token or not self._path:
            return self._token

        try:
            with open(self._path, "rb") as file:
                content = file.read(MAX_TOKEN_FILE_SIZE)
        except OSError as error:
            raise_if_from_application(error)
            if out_of_descriptors(error) and self._last_read:
                return self._last_read  # a release must not need a descriptor
            raise Unavailable(f"cannot read LOCKSIDECAR_API_TOKEN_FILE: {error.strerror}") from None

        match = VALID_TOKEN_FILE.fullmatch(content)
        if not match:
            raise Unavailable(
                "LOCKSIDECAR_API_TOKEN_FILE must contain one line of printable ASCII, "
                "without spaces or a byte order mark"
            )
        token = match[1].decode()
        self._last_read = token
        return token
