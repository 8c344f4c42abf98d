"""Where the cluster is, and the certificates by which it is called."""

from __future__ import annotations

import json
import os
import ssl
import sys
import threading
from collections.abc import Sequence
from typing import Any, Optional, Union

from ._errors import Error, Invalid

_CA, _CERT, _KEY = "ca.crt", "tls.crt", "tls.key"


def target(
    addresses: Union[str, Sequence[str], None], certificates: Optional[str], token: Optional[str]
) -> tuple[Union[str, Sequence[str]], str, str]:
    """The addresses, the folder of certificates and the token, "" for none: as given, or as the environment says."""
    token = os.environ.get("FANFOLD_TOKEN", "") if token is None else token
    folder = os.environ.get("FANFOLD_TLS", "") if certificates is None else certificates
    if addresses is None:
        addresses = os.environ.get("FANFOLD_ADDR") or None
    elif not addresses:
        raise Invalid("the address is empty: pass the host:port of a node, or None for FANFOLD_ADDR")
    name = os.environ.get("FANFOLD_CONTEXT", "")
    if addresses is None and name:
        kept = _context(name)
        addresses, folder, token = str(kept.get("address", "")), folder or str(kept.get("tls", "")), token or str(kept.get("token", ""))
    return addresses or "127.0.0.1:7400", folder, token


def _context(name: str) -> dict[str, Any]:
    """What `fanfold context set` has kept."""
    path = os.environ.get("FANFOLD_CONTEXTS") or os.path.join(_config_dir(), "fanfold", "contexts.json")
    try:
        with open(path, encoding="utf-8") as f:
            kept = json.load(f)["contexts"][name]
    except (OSError, ValueError, KeyError, TypeError) as e:
        raise Invalid(f"FANFOLD_CONTEXT: there is no context {name!r} in {path}: list them with `fanfold context list`") from e
    return dict(kept)


def _config_dir() -> str:
    if sys.platform == "win32":
        return os.environ.get("APPDATA", "")
    if sys.platform == "darwin":
        return os.path.expanduser("~/Library/Application Support")
    return os.environ.get("XDG_CONFIG_HOME") or os.path.expanduser("~/.config")


class Folder:
    """A folder of certificates, which is read again when it has changed."""

    def __init__(self, path: str) -> None:
        self._path = path
        self._lock = threading.Lock()
        self._read: Optional[list[tuple[int, int]]] = None
        self._context = self.context()

    def context(self) -> ssl.SSLContext:
        """For the next connection."""
        with self._lock:
            stamps = [self._stamp(name) for name in (_CA, _CERT, _KEY)]
            if stamps == self._read:
                return self._context
            if stamps[0] == stamps[1] == (0, 0):
                raise Invalid(f"certificates: {self._path!r} has neither {_CA} nor {_CERT}; create the directory with `fanfold tls init`")
            try:
                ca = os.path.join(self._path, _CA)
                made = ssl.create_default_context(cafile=ca if stamps[0] != (0, 0) else None)
                if stamps[1] != (0, 0):
                    made.load_cert_chain(os.path.join(self._path, _CERT), os.path.join(self._path, _KEY))
            except (OSError, ssl.SSLError) as e:
                if self._read is None:
                    raise Error(f"certificates in {self._path!r}: {e}", "TLS") from e
                return self._context  # in the middle of a change
            self._context, self._read = made, stamps
            return made

    def _stamp(self, name: str) -> tuple[int, int]:
        try:
            s = os.stat(os.path.join(self._path, name))
        except OSError:
            return 0, 0
        return s.st_mtime_ns, s.st_size
