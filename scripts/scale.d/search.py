"""Finds the highest step at which a noisy test holds. A pause of the machine can fail any one run of that test."""

import functools
from collections.abc import Callable


def estimate(holds: Callable[[int], bool], first: int, last: int, stride: int) -> int:
    """Climbs in strides until a step fails, and then bisects. It trusts each run, so its result is only a start."""
    good, bad = -1, first
    while bad <= last and holds(bad):
        good, bad = bad, bad + stride
    bad = min(bad, last + 1)
    while bad - good > 1:
        middle = (good + bad) // 2
        good, bad = (middle, bad) if holds(middle) else (good, middle)
    return good


def highest(holds: Callable[[int], bool], start: int, last: int) -> int | None:
    """The highest step from 0 to `last` that holds, or None if the search went down to 0 in vain.

    It ends only when the next two steps have both failed. So one wrong failure costs at most one step."""
    holds = functools.cache(holds)
    best, stride = max(0, start), 2
    while not holds(best):
        if best == 0:
            return None
        best, stride = max(0, best - stride), 2 * stride
    while higher := next((step for step in (best + 2, best + 1) if step <= last and holds(step)), None):
        best = higher
    return best
