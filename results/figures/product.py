"""Identifies and builds the product: the files that determine the behavior of ordeal."""

import hashlib
import os
import subprocess
from dataclasses import dataclass
from pathlib import Path

from .errors import UsageError

CRATES = ("checker", "harness", "nemesis", "target-node", "workloads")
PATHSPEC = (
    "Cargo.toml",
    "Cargo.lock",
    ".cargo",
    *CRATES,
    ":!*.md",
    ":!*.snap",
    *(f":!{crate}/{part}" for crate in CRATES for part in ("tests", "benches")),
    *(f":(exclude,glob)*/src/**/{part}" for part in ("tests.rs", "tests/**")),
)


@dataclass(frozen=True)
class Product:
    # A hash of the names and contents of its files.
    version: str
    # The last commit that changed one of them.
    commit: str


def git(root: Path, *arguments: str) -> str:
    try:
        command = ["git", "-C", str(root), *arguments]
        return subprocess.run(command, capture_output=True, text=True, check=True).stdout
    except (OSError, subprocess.CalledProcessError) as error:
        raise UsageError(f"git failed in {root}: {error}; use a clone of the repository") from error


def identify(root: Path) -> Product:
    if changes := git(root, "status", "--porcelain", "--", *PATHSPEC):
        raise UsageError(f"the product has uncommitted changes; commit or revert them:\n{changes}")
    files = git(root, "ls-files", "--stage", "--", *PATHSPEC)
    commit = git(root, "log", "-1", "--format=%H", "--", *PATHSPEC)
    return Product(hashlib.sha256(files.encode()).hexdigest()[:8], commit[:8])


def digest(root: Path, *paths: str) -> str:
    """Returns a hash of the tracked files at or below `paths`, except documents."""
    if not paths:
        return ""
    tracked = git(root, "ls-files", "-z", "--", *paths).split("\0")[:-1]
    names = [name for name in tracked if not name.endswith(".md")]
    if not names or not all((root / name).is_file() for name in names):
        raise UsageError(f"{' or '.join(paths)} is missing or not in git; add it, or fix the path")
    contents = (name.encode() + (root / name).read_bytes() for name in names)
    return hashlib.sha256(b"".join(contents)).hexdigest()


def build(root: Path) -> Path:
    """Builds the optimized binary, and returns its path."""
    command = ["cargo", "build", "--release", "--locked", "--bin", "ordeal"]
    try:
        subprocess.run(command, cwd=root, check=True)
    except (OSError, subprocess.CalledProcessError) as error:
        raise UsageError(f"cannot build ordeal: {error}; see CONTRIBUTING.md") from error
    return root / os.environ.get("CARGO_TARGET_DIR", "target") / "release/ordeal"
