"""The whole table of scripts (scripts/), with the oracle and with both classes on a cluster.

With NO_CLUSTER=1 it needs none. Select cases with `-k`, such as `-k '*memmap*Pool'`.
"""

import os
import unittest

from .scripts import add_tests


class DifferentialTest(unittest.TestCase):
    pass


_KINDS = ["oracle", "Pool", "Executor"]
add_tests(DifferentialTest, _KINDS, not os.environ.get("NO_CLUSTER"), lambda _: True)
