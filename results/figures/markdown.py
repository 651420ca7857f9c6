"""Formats tables and headlines, and places them between the markers of a document."""

import textwrap
from collections.abc import Iterable, Sequence

from .errors import UsageError
from .results import Block

README, TRACK_RECORD, BENCHMARK = "README.md", "results/README.md", "results/benchmark/README.md"


def table(head: Sequence[str], rows: Iterable[Sequence[object]]) -> str:
    lines = [f"| {' | '.join(map(str, cells))} |" for cells in (head, *rows)]
    return "\n".join([lines[0], "|---" * len(head) + "|", *lines[1:]])


def fraction(flags: Iterable[bool]) -> str:
    """Returns `N of M`, for N true values among M."""
    values = list(flags)
    return f"{sum(values)} of {len(values)}"


def enumeration(items: Iterable[object]) -> str:
    *rest, last = map(str, items)
    return f"{', '.join(rest)} and {last}" if rest else last


def section(document: str, name: str, *paragraphs: str) -> Block:
    """Returns a block whose markers have their own lines."""
    return Block(document, name, "\n" + "\n\n".join(filter(None, paragraphs)) + "\n\n")


def headline(name: str, text: str) -> Block:
    """Returns an item of the README's list of results. Its markers are inside the item."""
    # A number at the start of a line, followed by a period, could begin a list.
    words = [f"\0{it}" if it[:-1].isdigit() and it[-1] == "." else f" {it}" for it in text.split()]
    lines = textwrap.wrap(
        "".join(words)[1:],
        width=100,
        initial_indent=" " * 50,  # Room for the title and the marker.
        subsequent_indent="  ",
        break_on_hyphens=False,
    )
    return Block(README, name, "\n".join(lines).lstrip().replace("\0", " "))


def placed(page: str, block: Block) -> str:
    """Returns `page` with the text between the block's markers replaced."""
    begin, end = f"<!-- {block.name} -->", f"<!-- /{block.name} -->"
    before, _, rest = page.partition(begin)
    if page.count(begin) != 1 or rest.count(end) != 1:
        raise UsageError(f"{block.document} must have one `{begin}`, and then one `{end}`")
    return before + begin + block.text + end + rest.partition(end)[2]
