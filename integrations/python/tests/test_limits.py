"""The cases that scripts/python-types/limits.test.ts runs against the protocol."""

import json
import unittest
from pathlib import Path

import mesozoo

from .no_cluster import replace_cluster

_TABLE = json.loads(Path(__file__).with_name("limits.json").read_text())


class LimitsTest(unittest.TestCase):
    def setUp(self) -> None:
        self.enterContext(replace_cluster())

    def test_sizes(self) -> None:
        for text, mebibytes in _TABLE["sizes"]:
            with self.subTest(text):
                if mebibytes is None:
                    self.assertRaisesRegex(mesozoo.MesozooError, "mem: ", mesozoo.Pool, mem=text)
                    continue
                with mesozoo.Pool(mem=text) as pool:
                    self.assertEqual(pool._template.fields["resources"]["mem"], mebibytes)

    def test_the_settings_that_a_pool_applies_itself(self) -> None:
        for fields, refused in _TABLE["settings"]:
            with self.subTest(fields):
                if refused is None:
                    mesozoo.Pool(**fields).shutdown()
                    continue
                with self.assertRaisesRegex(mesozoo.MesozooError, f"^BAD_ARGUMENT: {refused}"):
                    mesozoo.Pool(**fields)

    def test_counts_are_integers(self) -> None:
        self.assertRaisesRegex(mesozoo.MesozooError, "retry.attempts", mesozoo.Pool, retries=1.5)
        self.assertRaises(TypeError, mesozoo.Pool, 2.5)
