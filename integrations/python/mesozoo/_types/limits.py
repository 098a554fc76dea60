"""Limits, generated from protocol/ by `npm run generate -- python`."""

from typing import Any

SIZE_PATTERN = "^(\\d{1,15}(?:\\.\\d+)?|\\.\\d+) *(?:([kmgt])i?b?|(b))?$"
SIZE_EXPECTED = "Expected a size such as 512 (MiB), 64m, 512Mi or 1.5g."
SOURCE_FILES = 100000
SOURCE_BYTES = 1073741824
SOURCE_CHUNK_BYTES = 131072
SOURCE_OBJECT_BYTES = 393216
SOURCE_BATCH_OBJECTS = 2048
# By field: its JSON schema.
CALL_SETTINGS: dict[str, Any] = {
    "retry": {
        "type": "object",
        "properties": {
            "attempts": {
                "type": "integer",
                "minimum": 1,
                "maximum": 100
            },
            "delaySeconds": {
                "type": "number",
                "minimum": 0,
                "maximum": 86400
            },
            "backoffFactor": {
                "type": "number",
                "minimum": 1,
                "maximum": 100
            },
            "maxDelaySeconds": {
                "type": "number",
                "minimum": 0,
                "maximum": 86400
            },
            "jitter": {
                "type": "number",
                "minimum": 0,
                "maximum": 1
            },
            "nonRetryableExitCodes": {
                "maxItems": 255,
                "type": "array",
                "items": {
                    "type": "integer",
                    "minimum": 1,
                    "maximum": 255
                }
            }
        }
    },
    "timeoutSeconds": {
        "type": "number",
        "exclusiveMinimum": 0,
        "maximum": 31536000
    }
}
