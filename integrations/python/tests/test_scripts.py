"""The table of scripts (scripts/) with `Pool`, without a cluster and without other packages."""

import re
import unittest
from pathlib import Path

from .scripts import add_tests, list_cases

_GUIDE = Path(__file__).parents[3] / "docs/tasks/python-functions.md"


class ScriptsTest(unittest.TestCase):
    def test_the_guide_lists_exactly_the_differences_of_the_table(self) -> None:
        section = _GUIDE.read_text().split("## Differences from a process pool")[1].split("\n#")[0]
        rows = set(re.findall(r"^\| ([^-|].*?) \|", section, re.M))
        different = [case for case in list_cases() if set(case.outputs) != {""}]
        self.assertEqual(rows, {case.keys.get("difference") for case in different})


add_tests(ScriptsTest, ["Pool"], False, lambda case: case.table != "libraries")
