"""The commit that is measured, in a worktree of its own, so that the checkout can move on."""

import os
import subprocess
from collections.abc import Sequence
from dataclasses import dataclass
from pathlib import Path

from .errors import UsageError

COMMIT_DIGITS = 8


def git(directory: Path, *arguments: str) -> str:
    command = ["git", "-C", str(directory), *arguments]
    try:
        return subprocess.run(command, capture_output=True, text=True, check=True).stdout.strip()
    except subprocess.CalledProcessError as error:
        message = f"`git {arguments[0]}` failed in {directory}: {error.stderr.strip()}"
        raise UsageError(message) from error
    except OSError as error:
        raise UsageError(f"cannot run git: {error}; install it") from error


def resolve(root: Path, revision: str) -> str:
    """Returns the abbreviated hash of the commit that `revision` names."""
    try:
        full = git(root, "rev-parse", "--verify", "--end-of-options", f"{revision}^{{commit}}")
    except UsageError as error:
        fix = "fetch it, or name another with --commit"
        raise UsageError(f"{root} has no commit {revision} ({error}); {fix}") from error
    return full[:COMMIT_DIGITS]


def newest_first(root: Path, commits: Sequence[str]) -> list[str]:
    """Sorts distinct `commits` by the history of HEAD. Those outside it follow, in their order."""
    hashes = git(root, "rev-list", "--date-order", "HEAD").split()
    history = (full[:COMMIT_DIGITS] for full in hashes)
    known = [commit for commit in history if commit in commits]
    return known + [commit for commit in commits if commit not in known]


@dataclass(frozen=True)
class Source:
    commit: str
    worktree: Path

    @staticmethod
    def check_out(root: Path, commit: str, parent: Path) -> "Source":
        """Creates the worktree of `commit` in `parent`, unless an earlier invocation has."""
        worktree = parent / f"source-{commit}"
        if not worktree.exists():
            # With --force, git replaces its record of a worktree that was deleted.
            git(root, "worktree", "add", "--force", "--detach", str(worktree), commit)
        changes = git(worktree, "status", "--porcelain", "--untracked-files=no")
        if changes or resolve(worktree, "HEAD") != commit:
            raise UsageError(f"{worktree} differs from commit {commit}; delete that directory")
        return Source(commit, worktree)

    def build(self) -> Path:
        """Builds the optimized binary, and returns its path."""
        command = ["cargo", "build", "--release", "--locked", "--bin", "ordeal"]
        try:
            subprocess.run(command, cwd=self.worktree, check=True)
        except (OSError, subprocess.CalledProcessError) as error:
            message = f"cannot build commit {self.commit}: {error}; see CONTRIBUTING.md"
            raise UsageError(message) from error
        return self.worktree / os.environ.get("CARGO_TARGET_DIR", "target") / "release/ordeal"
