"""The search for the capacity, against a server whose limit is known."""

import itertools
import sys
import unittest
from pathlib import Path

sys.path.insert(0, str(Path(__file__).resolve().parents[1] / "scale.d"))
import search

LAST = 40


def found(limit, paused_run):
    """The result of a whole search in which the run with that number fails, whatever its step."""
    runs = itertools.count()

    def holds(step):
        return next(runs) != paused_run and step <= limit

    return search.highest(holds, search.estimate(holds, 8, LAST, 8) - 2, LAST)


class Search(unittest.TestCase):
    def test_finds_each_limit(self):
        for limit in range(LAST + 1):
            self.assertEqual(found(limit, None), limit)

    def test_one_pause_costs_at_most_one_step(self):
        for limit, paused_run in itertools.product(range(4, LAST + 1), range(30)):
            with self.subTest(limit=limit, paused_run=paused_run):
                self.assertIn(found(limit, paused_run), (limit - 1, limit))

    def test_stays_within_the_steps(self):
        self.assertEqual(found(LAST + 9, None), LAST)
        self.assertIsNone(found(-1, None))
