"""The ways in which the program and its jobs fail. The exit codes are those of ordeal."""

USAGE, FAILURE = 64, 70


class UsageError(Exception):
    """An argument, a data file or the state of the repository is invalid."""


class JobError(Exception):
    """A job has no verdict."""

    def __init__(self, code: int, message: str) -> None:
        super().__init__(message)
        self.code = code


class Interrupted(Exception):
    """A job was stopped before it had finished."""
