/** Generates the rules by which the Python module reads and checks values itself. */
import { z } from 'zod';
import { limits } from '../../protocol/core/limits.ts';
import { SIZE, SIZE_EXPECTED } from '../../protocol/core/units.ts';
import { CHUNK_BYTES, OBJECT_BYTES_MAX } from '../../protocol/sources/objects.ts';
import { submitRequest } from '../../protocol/tasks/task-request.ts';

/** A pool applies these to each call, and does not send them to the cluster. */
const CALL_FIELDS = ['retry', 'timeoutSeconds'];
const IGNORED_KEYWORDS = new Set(['description', 'default', 'additionalProperties']);

export function formatLimits(): string {
  const { properties = {} } = z.toJSONSchema(submitRequest, {
    io: 'input',
    unrepresentable: 'any',
  });
  const schemas = Object.fromEntries(CALL_FIELDS.map((name) => [name, properties[name]]));
  const select = (key: string, value: unknown) => (IGNORED_KEYWORDS.has(key) ? undefined : value);
  return `"""Limits, generated from protocol/ by \`npm run generate -- python\`."""

from typing import Any

SIZE_PATTERN = ${JSON.stringify(SIZE.source)}
SIZE_EXPECTED = ${JSON.stringify(SIZE_EXPECTED)}
SOURCE_FILES = ${limits.sourceFiles}
SOURCE_BYTES = ${limits.sourceBytes}
SOURCE_CHUNK_BYTES = ${CHUNK_BYTES}
SOURCE_OBJECT_BYTES = ${OBJECT_BYTES_MAX}
SOURCE_BATCH_OBJECTS = ${limits.sourceBatchObjects}
# By field: its JSON schema.
CALL_SETTINGS: dict[str, Any] = ${JSON.stringify(schemas, select, 4)}
`;
}
