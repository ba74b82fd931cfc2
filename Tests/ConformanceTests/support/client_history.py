"""The events that clients saw, and the availability that follows from them."""

import dataclasses
import itertools
import time

#: The events that are not states.
OPERATIONS = ("wrote", "read")


def is_active(name: str) -> bool:
    return "writer" in name or "reader" in name


@dataclasses.dataclass
class Availability:
    #: The longest time between two successful operations of one writer or reader, in seconds.
    pause: float
    disconnections: int
    expiries: int


class ClientHistory:
    """An event is "wrote", "read" or a state: "connected", "disconnected", "expired" or "refused"."""

    def __init__(self):
        self.events: dict[str, list[tuple[float, str]]] = {}

    def add_client(self, name: str):
        """Returns the function that records this client's events, from any thread."""
        events = self.events[name] = []
        return lambda event: events.append((time.monotonic(), event))

    def states(self, name: str) -> list[str]:
        return [event for _, event in self.events[name] if event not in OPERATIONS]

    def operation_times(self, name: str, since: float) -> list[float]:
        return [at for at, event in self.events[name] if event in OPERATIONS and at >= since]

    def is_served(self, name: str, since: float) -> bool:
        """Whether the client is connected and, unless it is idle, has started and finished an operation since then."""
        is_connected = self.states(name)[-1:] == ["connected"]
        return is_connected and (not is_active(name) or len(self.operation_times(name, since)) >= 2)

    def availability(self, since: float) -> Availability:
        """A failed attempt to reconnect is no further disconnection."""
        result = Availability(0, 0, 0)
        for name, events in self.events.items():
            states = [(at, event) for at, event in events if event not in OPERATIONS]
            for (_, before), (at, after) in itertools.pairwise(states):
                if at >= since and after != before:
                    result.disconnections += before == "connected"
                    result.expiries += after == "expired"
            if is_active(name):
                times = [since, *self.operation_times(name, since), time.monotonic()]
                result.pause = max(result.pause, *(end - start for start, end in itertools.pairwise(times)))
        return result

    def timeline(self, since: float) -> list[str]:
        """Each change of state, and each operation that ended a pause of more than a second."""
        lines = []
        for name, events in self.events.items():
            lines += [(at, f"{name} {event}") for at, event in events if event not in OPERATIONS and at >= since]
            pauses = itertools.pairwise([since, *self.operation_times(name, since)])
            verb = "read" if "reader" in name else "wrote"
            lines += [(end, f"{name} {verb} after {end - start:.1f} s") for start, end in pauses if end - start > 1]
        return [f"{at - since:.2f} {text}" for at, text in sorted(lines)]
