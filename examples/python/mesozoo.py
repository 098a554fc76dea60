"""Keeps `import mesozoo` working from this directory, where release 1.0 had the module."""

import importlib
import sys
from pathlib import Path

_directory = str(Path(__file__).resolve().parents[2] / "integrations/python")
sys.path.insert(0, _directory)
try:
    del sys.modules[__name__]
    importlib.import_module("mesozoo")
finally:
    sys.path.remove(_directory)
