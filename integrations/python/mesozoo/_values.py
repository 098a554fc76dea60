"""Converts Python's ordinary values into those of a JSON request."""

import math
import numbers
import os
import re
from collections.abc import Collection, Mapping
from datetime import datetime, timedelta
from typing import Any

from ._errors import refuse_argument

Duration = float | timedelta
# A task's id, its number, or an element such as "12_3".
TaskReference = str | int


def to_seconds(duration: Duration | None) -> float:
    """None means no limit."""
    if duration is None:
        return math.inf
    return duration.total_seconds() if isinstance(duration, timedelta) else duration


def from_keywords(keywords: Mapping[str, object]) -> dict[str, Any]:
    """Like `to_json`, and also takes `timeout_seconds` for `timeoutSeconds`."""
    fields: dict[str, object] = {}
    for keyword, value in keywords.items():
        if value is None:
            continue
        field = re.sub(r"_([a-z])", lambda match: match[1].upper(), keyword)
        if field in fields:
            raise refuse_argument(field, "it is given in both spellings; remove one")
        fields[field] = value
    return to_json(fields)


def to_json(fields: Mapping[str, object], prefix: str = "") -> dict[str, Any]:
    """Leaves out the fields that are None. Raises BAD_ARGUMENT with the name of an invalid one."""
    return {
        name: _convert(value, f"{prefix}{name}")
        for name, value in fields.items()
        if value is not None
    }


def _convert(value: Any, field: str) -> object:
    if value is None or isinstance(value, bool):
        return value
    if isinstance(value, str | os.PathLike):
        if re.search("[\ud800-\udfff]", text := os.fsdecode(value)):
            raise refuse_argument(field, "it has bytes that are no UTF-8")
        return text
    if isinstance(value, timedelta) and field.endswith("Seconds"):
        return value.total_seconds()
    if isinstance(value, datetime) and field.endswith("Ms"):
        return round(value.timestamp() * 1000)
    # These two include NumPy's scalars.
    if isinstance(value, numbers.Integral):
        return int(value)
    if isinstance(value, numbers.Real) and math.isfinite(value):
        return float(value)
    if isinstance(value, Mapping):
        return to_json(value, f"{field}.")
    if isinstance(value, Collection) and not isinstance(value, bytes | bytearray):
        return [_convert(item, field) for item in value]
    raise refuse_argument(
        field, f"this {type(value).__name__} cannot be sent; give text or a number"
    )
