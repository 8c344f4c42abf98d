"""Installs servers and builds clients. Nothing is written into the repository."""

import json
import os
import re
import shutil
import subprocess
import sys
from collections.abc import Sequence
from pathlib import Path

PEERS = Path(__file__).resolve().parent.parent
REPOSITORY = PEERS.parents[2]
CACHE = Path(os.environ.get("XDG_CACHE_HOME") or Path.home() / ".cache") / "fanfold-peers"
BIN = CACHE / "bin"

Command = Sequence[str | Path]


def call(command: Command, cwd: Path | None = None) -> None:
    """Runs a command, with its output on standard error."""
    print("+", *command, file=sys.stderr, flush=True)
    subprocess.run(command, cwd=cwd, check=True, stdout=sys.stderr)


def output(*command: str | Path) -> str:
    return subprocess.run(command, check=True, capture_output=True, text=True).stdout.strip()


def debian_version(package: str) -> str:
    """Returns the version of a Debian package, or "" if it is not installed."""
    query = ["dpkg-query", "-W", "-f=${db:Status-Status} ${Version}", package]
    status, _, version = subprocess.run(query, capture_output=True, text=True).stdout.partition(" ")
    return version if status == "installed" else ""


def apt(*packages: str) -> None:
    if missing := [p for p in packages if not debian_version(p)]:
        apt_get = ["sudo"] if os.geteuid() else []
        apt_get += ["env", "DEBIAN_FRONTEND=noninteractive", "apt-get", "-qq"]
        call([*apt_get, "update"])
        call([*apt_get, "install", "-y", "--no-install-recommends", *missing])


def go_build(module: Path, name: str, package: str = ".") -> None:
    BIN.mkdir(parents=True, exist_ok=True)
    call(["go", "build", "-o", BIN / name, package], cwd=module)


def go_version(module: str, dependency: str) -> str:
    found = re.search(rf"\s{re.escape(dependency)} (v\S+)", (PEERS / module / "go.mod").read_text())
    return found[1] if found else "?"


def npm_install(name: str, *archives: Path) -> None:
    for directory in (name, "nodelib"):
        shutil.copytree(PEERS / directory, CACHE / directory, dirs_exist_ok=True)
    flags = ["--ignore-scripts", "--no-audit", "--no-fund"]
    call(["npm", "install", *flags, *archives], cwd=CACHE / name)


def npm_version(name: str, package: str) -> str:
    manifest = CACHE / name / "node_modules" / package / "package.json"
    return str(json.loads(manifest.read_text())["version"])
