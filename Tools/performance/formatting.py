"""Numbers and tables in Markdown. Times are in nanoseconds, and sizes in bytes."""

from collections.abc import Sequence

ABSENT = "n/a"


def number(value: float | None, unit: str, scale: float = 1) -> str:
    """Two significant digits, or three from 100,000 up."""
    if value is None:
        return ABSENT
    scaled = value / scale
    rounded = float(f"{scaled:.{3 if scaled >= 100_000 else 2}g}")
    return f"{rounded:,.0f}{unit}" if rounded >= 10 else f"{rounded:g}{unit}"


def duration(nanoseconds: float | None) -> str:
    if nanoseconds is not None and nanoseconds < 1e5:
        return number(nanoseconds, " µs", 1e3)
    is_long = nanoseconds is not None and nanoseconds >= 1e9
    return number(nanoseconds, " s", 1e9) if is_long else number(nanoseconds, " ms", 1e6)


def mebibytes(count: float | None) -> str:
    return ABSENT if count is None else f"{count / 2**20:,.0f} MiB"


def size(count: float) -> str:
    for unit, scale in ((" GiB", 2**30), (" MiB", 2**20), (" KiB", 2**10)):
        if count >= scale:
            return number(count, unit, scale)
    return number(count, " bytes")


def stale_share(share: float | None) -> str:
    """A sample without stale reads does not prove a rate of 0%."""
    return "None seen" if share == 0 else number(share, "%", 0.01)


def table(header: Sequence[str], rows: Sequence[Sequence[str]], is_text: bool = False) -> str:
    rule = ["---"] + ["---" if is_text else "---:"] * (len(header) - 1)
    return "\n".join(f"| {' | '.join(row)} |" for row in [header, rule, *rows])
