"""Forwards IP packets between TUN devices, with the faults that it is told on standard input.

The arguments are the devices' descriptors; the Nth one belongs to the host 10.0.0.N. Each input line is a JSON object
that replaces the faults: `blocked` (pairs of sender and receiver), `loss` (a share of the packets) and `delay` (a range
of seconds). With `only` (a host's number), they apply only to that host's links. The last host runs the clients, and
its links have no faults.
"""

import heapq
import itertools
import json
import os
import random
import select
import sys
import time


def forward(devices):
    chance, order = random.Random(1), itertools.count()
    faults, delayed, last_arrivals = {}, [], {}
    while True:
        timeout = max(0, delayed[0][0] - time.monotonic()) if delayed else None
        for device in select.select([sys.stdin, *devices], [], [], timeout)[0]:
            if device is sys.stdin:
                if not (line := sys.stdin.readline()):
                    return
                faults = json.loads(line)
                print("set", flush=True)
                continue
            packet = os.read(device, 65536)
            link = (devices.index(device) + 1, packet[19])
            if packet[0] >> 4 != 4 or not 1 <= link[1] <= len(devices):
                continue
            arrival = time.monotonic()
            if len(devices) not in link and faults.get("only") in (None, *link):
                if list(link) in faults.get("blocked", []) or chance.random() < faults.get("loss", 0):
                    continue
                arrival += chance.uniform(*faults.get("delay", (0, 0)))
            last_arrivals[link] = max(arrival, last_arrivals.get(link, 0))
            heapq.heappush(delayed, (last_arrivals[link], next(order), link[1], packet))
        while delayed and delayed[0][0] <= time.monotonic():
            _, _, receiver, packet = heapq.heappop(delayed)
            os.write(devices[receiver - 1], packet)


if __name__ == "__main__":
    forward([int(argument) for argument in sys.argv[1:]])
