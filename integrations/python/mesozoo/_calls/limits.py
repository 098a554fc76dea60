"""Reads and checks values as the command line and the cluster do, by their generated rules."""

import re
from collections.abc import Mapping
from typing import Any

from .._errors import refuse_argument
from .._types.limits import CALL_SETTINGS, SIZE_EXPECTED, SIZE_PATTERN


def to_mib(amount: float | str | None) -> float | None:
    if not isinstance(amount, str):
        return amount
    if not (found := re.fullmatch(SIZE_PATTERN, amount.strip(), re.IGNORECASE | re.ASCII)):
        raise refuse_argument("mem", f"{amount!r} is no size. {SIZE_EXPECTED}")
    return float(found[1]) * 1024.0 ** ("bkmgt".index((found[2] or found[3] or "m").lower()) - 2)


def check_call_settings(fields: Mapping[str, Any]) -> None:
    """A pool applies these fields itself, so the cluster cannot refuse them."""
    for name, schema in CALL_SETTINGS.items():
        if name in fields:
            _check(name, fields[name], schema)


def _check(field: str, value: Any, schema: Mapping[str, Any]) -> None:
    if schema["type"] == "object":
        if not isinstance(value, dict):
            raise refuse_argument(field, "expected a dictionary")
        for name, item in value.items():
            if name not in schema["properties"]:
                raise refuse_argument(f"{field}.{name}", "there is no such field")
            _check(f"{field}.{name}", item, schema["properties"][name])
    elif schema["type"] == "array":
        if not isinstance(value, list) or len(value) > schema["maxItems"]:
            raise refuse_argument(field, f"expected a list of at most {schema['maxItems']} items")
        for item in value:
            _check(field, item, schema["items"])
    else:
        _check_number(field, value, schema)


def _check_number(field: str, value: Any, schema: Mapping[str, Any]) -> None:
    is_open, is_whole = "exclusiveMinimum" in schema, schema["type"] == "integer"
    least, most = schema["exclusiveMinimum" if is_open else "minimum"], schema["maximum"]
    if type(value) in (int, float) and least <= value <= most:
        if not (is_open and value == least) and not (is_whole and value % 1):
            return
    bounds = f"above {least}, and at most {most}" if is_open else f"from {least} to {most}"
    raise refuse_argument(field, f"expected {'an integer' if is_whole else 'a number'} {bounds}")
