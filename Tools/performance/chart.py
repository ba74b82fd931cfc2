"""The chart of write latency by throughput, from the dimension `write-rate` of `aviary-bench curves`."""

import math
from collections.abc import Sequence

from formatting import duration, number
from records import Run, variant

LEFT, RIGHT, TOP, BOTTOM = 76, 650, 68, 320
#: The label and the dash pattern of each percentile.
PERCENTILES = {"p50": ("median", "none"), "p99": ("p99", "5 4")}


class Axis:
    """A logarithmic axis that has room for the values between two coordinates."""

    def __init__(self, values: Sequence[float], start: int, end: int) -> None:
        self.low, self.high = math.log10(min(values) / 1.5), math.log10(max(values) * 1.5)
        self.start, self.end = start, end
        self.ticks = [10.0**power for power in range(math.ceil(self.low), math.floor(self.high) + 1)]

    def place(self, value: float) -> int:
        return round(self.start + (self.end - self.start) * (math.log10(value) - self.low) / (self.high - self.low))


def grid(rates: Axis, times: Axis) -> list[str]:
    parts = [f'<path d="M{LEFT} {TOP}V{BOTTOM}H{RIGHT}" fill="none" stroke="#59636e"/>']
    for rate in rates.ticks:
        x = rates.place(rate)
        parts.append(f'<path d="M{x} {TOP}V{BOTTOM}" stroke="#d1d9e0"/>')
        parts.append(f'<text x="{x}" y="{BOTTOM + 18}" text-anchor="middle">{number(rate, "")}</text>')
    for time in times.ticks:
        y = times.place(time)
        parts.append(f'<path d="M{LEFT} {y}H{RIGHT}" stroke="#d1d9e0"/>')
        parts.append(f'<text x="{LEFT - 8}" y="{y + 4}" text-anchor="end">{duration(time)}</text>')
    return parts


def chart(run: Run) -> str:
    def points(server: str) -> list[dict[str, float]]:
        rows = run["medians"].items()
        return [row for key, row in rows if key.startswith("Write rate: ") and key.endswith(f" | {server}")]

    systems = [("Aviary", "#0969da", points("aviaryd")), ("ZooKeeper", "#bc4c00", points(variant(run, "zookeeper")))]
    every = [row for _, _, rows in systems for row in rows]
    rates = Axis([row["rate"] for row in every], LEFT, RIGHT)
    times = Axis([row[name] for row in every for name in PERCENTILES], BOTTOM, TOP)
    parts = [
        f'<svg xmlns="http://www.w3.org/2000/svg" width="680" height="{BOTTOM + 52}" font-family="sans-serif" '
        'font-size="13" fill="#1f2328">',
        '<rect width="100%" height="100%" fill="#fff"/>',
        '<text x="16" y="24" font-weight="bold">Write latency of three servers (lower is better)</text>',
        f'<text x="{(LEFT + RIGHT) // 2}" y="{BOTTOM + 40}" text-anchor="middle">Writes per second</text>',
        *grid(rates, times),
    ]
    legend = 16
    for system, color, rows in systems:
        for name, (label, dashes) in PERCENTILES.items():
            stroke = f'fill="none" stroke="{color}" stroke-width="2" stroke-dasharray="{dashes}"'
            places = [(rates.place(row["rate"]), times.place(row[name])) for row in rows]
            parts.append(f'<polyline points="{" ".join(f"{x},{y}" for x, y in places)}" {stroke}/>')
            parts += [f'<circle cx="{x}" cy="{y}" r="3" fill="{color}"/>' for x, y in places]
            parts.append(f'<path d="M{legend} 44h23" {stroke}/>')
            parts.append(f'<text x="{legend + 29}" y="48">{system}, {label}</text>')
            legend += 168
    return "\n".join([*parts, "</svg>", ""])
