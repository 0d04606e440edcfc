"""The benchmark's tables in docs/reference/performance.md, and the file of results from which they are generated."""

import json
import pathlib
import re
import textwrap
from collections.abc import Iterable, Sequence
from typing import Any, NamedTuple

PAGE = pathlib.Path(__file__).resolve().parents[4] / "docs/reference/performance.md"
RESULTS = PAGE.with_name("benchmark.jsonl")
BEGIN = "<!-- Tests/run.sh benchmark --record replaces the text from here to the next comment. -->"
END = "<!-- End of the benchmark's text. -->"
# One part's rows, with the program, the machine and the date.
Result = dict[str, Any]


class Row(NamedTuple):
    """Less is better. The goal is at most `ratio` times the peer's figure, or at most `limit`."""

    what: str
    size: str
    unit: str
    ours: float
    peer_is: str = ""
    peer: float | None = None
    ratio: float | None = None
    limit: float | None = None
    floor: float | None = None
    floor_is: str = ""


class Timing(NamedTuple):
    """A cell of the wide table: processor and elapsed milliseconds of one call."""

    what: str
    size: str
    program: str
    cpu: float
    wall: float


def figure(value: float) -> str:
    return f"{value:,.0f}" if value >= 10 or value == int(value) else f"{value:.{1 if value >= 3 else 2}f}"


def markdown(heads: Sequence[str], lines: Iterable[Sequence[str]]) -> str:
    return "\n".join(re.sub(" +", " ", f"| {' | '.join(cells)} |") for cells in [heads, ["---"] * len(heads), *lines])


def cells(row: Row) -> list[str]:
    def amount(value: float | None, name: str = "") -> str:
        return "" if value is None else f"{figure(value)} {row.unit}".strip() + f" ({name})" * bool(name)

    goal, most = "", None
    if row.limit is not None:
        goal, most = amount(row.limit), row.limit
    elif row.ratio is not None and row.peer is not None:
        goal, most = f"ratio {figure(row.ratio)}", row.ratio * row.peer
    verdict = "" if most is None else "yes" if row.ours <= most else "**no**"
    if most is not None and row.floor is not None and min(row.ours, row.floor) > most:
        verdict = "no: below the floor"
    return [row.what, row.size, amount(row.ours), amount(row.peer, row.peer_is),
            f"{row.ours / row.peer:.2f}" if row.peer else "", goal, verdict, amount(row.floor, row.floor_is)]


def wide(timings: list[Timing]) -> str:
    found = {timing[:3]: f"{figure(timing.cpu)} / {figure(timing.wall)}" for timing in timings}
    columns = list(dict.fromkeys(timing[1:3] for timing in timings))
    lines = [[what, *(found.get((what, *column), "") for column in columns)]
             for what in dict.fromkeys(timing.what for timing in timings)]
    return markdown(["Processor / elapsed ms", *(f"{program}, {size}" for size, program in columns)], lines)


def tables(results: list[Result]) -> list[str]:
    rows = [Row(**row) for result in results for row in result["rows"] if "unit" in row]
    timings = [Timing(**row) for result in results for row in result["rows"] if "wall" in row]
    heads = ["What", "Size", "Matriarch", "Peer", "Ratio", "Goal, at most", "Met", "Floor"]
    return [markdown(heads, map(cells, rows))] * bool(rows) + [wide(timings)] * bool(timings)


def origin(results: list[Result]) -> str:
    def distinct(values: Iterable[str]) -> str:
        return " and ".join(dict.fromkeys(values))

    failed = distinct(f"`{one['part']}`" for one in results if one["has_failed"])
    return textwrap.fill(
        f"The figures are from a release build at commit {distinct('`' + one['commit'] + '`' for one in results)}, "
        f"with {distinct(one['peers'] for one in results)}. They were measured on "
        f"{distinct(one['date'][:10] for one in results)} with {distinct(one['machine'] for one in results)}. "
        f"The file [{RESULTS.name}]({RESULTS.name}) has the results of each part."
        + f" **Figures are missing, because {failed} failed.**" * bool(failed),
        140, break_long_words=False, break_on_hyphens=False)


def load() -> list[Result]:
    return [json.loads(line) for line in RESULTS.read_text().splitlines()] if RESULTS.exists() else []


def with_results(page: str, results: list[Result]) -> str:
    """The page's text with these results between its two comments."""
    before, rest = page.split(BEGIN)
    blocks = [origin(results), *tables(results)] if results else []
    return before + "\n\n".join([BEGIN, *blocks, END]) + rest.split(END)[1]


def save(results: list[Result]) -> None:
    RESULTS.write_text("".join(json.dumps(result, allow_nan=False) + "\n" for result in results))
    PAGE.write_text(with_results(PAGE.read_text(), results))
