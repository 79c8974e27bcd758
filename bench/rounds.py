"""Repeats measurements that the host's noise has spoiled."""
import statistics
import sys
from collections.abc import Callable
from typing import Any, TypeVar

T = TypeVar("T")
MAX_SPREAD, ATTEMPTS = 0.25, 3


def steady_rounds(count: int, measure: Callable[[], T], baseline: Callable[[Any], float]) -> list[T]:
    """Returns the results of so many rounds. It starts again if their baseline varies by more than a quarter of its median."""
    for attempt in range(1, ATTEMPTS + 1):
        rounds = [measure() for _ in range(count)]
        values = [baseline(result) for result in rounds]
        spread = (max(values) - min(values)) / statistics.median(values)
        if spread <= MAX_SPREAD:
            break
        print(f"the baseline varies by {spread:.0%};", "repeating" if attempt < ATTEMPTS else "the result is UNRELIABLE", file=sys.stderr)
    return rounds
