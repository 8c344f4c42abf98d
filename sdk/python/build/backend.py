"""Builds the wheel for pip (PEP 517). The package is a folder of plain files, so this needs no build tool, and pip no network."""

import base64
import hashlib
import io
import re
import tarfile
import zipfile
from pathlib import Path

ROOT = Path(__file__).resolve().parent.parent
PROJECT = (ROOT / "pyproject.toml").read_text("utf-8")


def _field(name):
    return re.search(rf'^{name} = "(.*)"$', PROJECT, re.M).group(1)


NAME, VERSION = _field("name"), _field("version")
METADATA = (
    f"Metadata-Version: 2.1\nName: {NAME}\nVersion: {VERSION}\n"
    f"Summary: {_field('description')}\nRequires-Python: {_field('requires-python')}\n"
)


def _add(wheel: zipfile.ZipFile, path: str, content: bytes | str) -> None:
    entry = zipfile.ZipInfo(path)  # has a fixed date, so that the same source gives the same wheel
    entry.external_attr = 0o100644 << 16
    wheel.writestr(entry, content, zipfile.ZIP_DEFLATED)


def _wheel(folder, files):
    info = f"{NAME}-{VERSION}.dist-info"
    files = dict(files)
    files[f"{info}/METADATA"] = METADATA.encode()
    files[f"{info}/WHEEL"] = b"Wheel-Version: 1.0\nGenerator: fanfold\nRoot-Is-Purelib: true\nTag: py3-none-any\n"
    files[f"{info}/entry_points.txt"] = b"[pytest11]\nfanfold.pytest_plugin = fanfold.pytest_plugin\n"
    record = ""
    name = f"{NAME}-{VERSION}-py3-none-any.whl"
    with zipfile.ZipFile(Path(folder) / name, "w", zipfile.ZIP_DEFLATED) as wheel:
        for path, content in files.items():
            digest = base64.urlsafe_b64encode(hashlib.sha256(content).digest()).rstrip(b"=").decode()
            record += f"{path},sha256={digest},{len(content)}\n"
            _add(wheel, path, content)
        _add(wheel, f"{info}/RECORD", record + f"{info}/RECORD,,\n")
    return name


def build_wheel(wheel_directory, config_settings=None, metadata_directory=None):
    files = {f"{NAME}/{f.name}": f.read_bytes() for f in sorted((ROOT / NAME).iterdir()) if f.suffix in (".py", ".typed")}
    return _wheel(wheel_directory, files)


def build_editable(wheel_directory, config_settings=None, metadata_directory=None):
    return _wheel(wheel_directory, {f"{NAME}.pth": f"{ROOT}\n".encode()})


def build_sdist(sdist_directory, config_settings=None):
    base = f"{NAME}-{VERSION}"
    with tarfile.open(Path(sdist_directory) / f"{base}.tar.gz", "w:gz") as archive:
        for path in ("pyproject.toml", "build/backend.py", NAME):
            archive.add(ROOT / path, f"{base}/{path}", filter=lambda f: None if "__pycache__" in f.name else f)
        info = tarfile.TarInfo(f"{base}/PKG-INFO")
        info.size = len(METADATA)
        archive.addfile(info, io.BytesIO(METADATA.encode()))
    return f"{base}.tar.gz"
