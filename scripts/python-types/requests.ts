/** Generates the Python module's types of requests from their Zod schemas. */
import { z } from 'zod';
import { submitRequest } from '../../protocol/tasks/task-request.ts';
import { taskFilter } from '../../protocol/tasks/task-search.ts';
import { type Field, formatLiteral, formatUnion, PythonModule, toClassName } from './module.ts';

type Schema = z.core.JSONSchema.JSONSchema;

/** An executor sets these fields itself, and takes all others. */
const EXECUTOR_FIELDS = [
  ...['name', 'command', 'argv', 'array', 'gang', 'held'],
  ...['keepsReport', 'idempotencyKey', 'stdin', 'terminal', 'function', 'input'],
];
/** The names of a list's items, by the list's field. The default is that field's name and `Item`. */
const ITEM_NAMES: Readonly<Record<string, string>> = {
  dependsOn: 'Dependency',
  constraints: 'Constraint',
  or: 'Alternative',
  files: 'File',
  mounts: 'Mount',
  namedSecrets: 'NamedSecret',
  parameters: 'Parameter',
  publish: 'PublishedPort',
  uris: 'Uri',
  volumes: 'Volume',
};

const HEADER = `from collections.abc import Mapping, Sequence
from datetime import datetime, timedelta
from os import PathLike
from typing import Literal, Required, TypedDict

from .replies import State

Text = str | PathLike[str]`;

export function formatRequestTypes(): string {
  const module = new PythonModule('The types of requests', HEADER);
  const request = listKeywords(module, submitRequest);
  const isExecutors = ({ name }: Field) =>
    EXECUTOR_FIELDS.map(toSnakeCase).includes(toSnakeCase(name));
  module.addClass({
    name: 'Settings',
    comment: 'The fields of `mz.task.submit` that an executor takes too.',
    fields: request.filter((field) => !isExecutors(field)),
  });
  module.addClass({
    name: 'Request',
    base: 'Settings',
    comment: 'The request of `mz.task.submit`: a name, and `command` (for /bin/sh) or `argv`.',
    fields: request.filter(isExecutors),
  });
  module.addClass({
    name: 'Filter',
    comment: 'The filter of `mz.task.list`.',
    fields: listKeywords(module, z.strictObject(taskFilter)),
  });
  return module.format();
}

/** A keyword argument may also be written in Python's style: `timeout_seconds`. */
function listKeywords(module: PythonModule, schema: z.ZodType): Field[] {
  const json = z.toJSONSchema(schema, { io: 'input', unrepresentable: 'any' });
  return listFields(module, json).flatMap((field) => {
    const name = toSnakeCase(field.name);
    return name === field.name ? [field] : [field, { ...field, name }];
  });
}

function listFields(module: PythonModule, { properties = {}, required = [] }: Schema): Field[] {
  return Object.entries(properties).map(([name, schema]) => {
    const type = formatType(module, schema as Schema, name, toClassName(name));
    const isRequired = required.includes(name);
    return { name, isRequired, type: isRequired ? type : `${type} | None` };
  });
}

/** The types beyond JSON's are those that `_values.py` converts, by the same rules for `field`. */
function formatType(module: PythonModule, schema: Schema, field: string, name: string): string {
  const choices = schema.enum ?? (schema.const === undefined ? undefined : [schema.const]);
  if (field === 'states' && choices) return 'State';
  if (choices) return formatLiteral(choices);
  if (schema.anyOf) {
    // Several objects are told apart by their first keys, as in `SourceOfTask`.
    const isAmbiguous = schema.anyOf.filter(({ properties }) => properties).length > 1;
    const getName = ({ required = [] }: Schema) =>
      isAmbiguous && required[0] ? name + toClassName(required[0]) : name;
    return formatUnion(schema.anyOf.map((one) => formatType(module, one, field, getName(one))));
  }
  if (Array.isArray(schema.type))
    return formatUnion(
      schema.type.map((type) => formatType(module, { ...schema, type }, field, name)),
    );
  switch (schema.type) {
    case 'string':
      return /^(taskId|dependsOn|array)$/.test(field) ? 'str | int' : 'Text';
    case undefined:
      return 'object';
    case 'boolean':
      return 'bool';
    case 'integer':
    case 'number': {
      const number = schema.type === 'integer' ? 'int' : 'float';
      if (field.endsWith('Seconds')) return `${number} | timedelta`;
      return field.endsWith('Ms') ? `${number} | datetime` : number;
    }
    case 'array': {
      const itemName = ITEM_NAMES[field] ?? `${name}Item`;
      return `Sequence[${formatType(module, schema.items as Schema, field, itemName)}]`;
    }
    case 'object':
      if (schema.additionalProperties && Object.keys(schema.additionalProperties).length > 0) {
        const values = formatType(module, schema.additionalProperties as Schema, '', name);
        return `Mapping[str, ${values} | None]`;
      }
      return module.addClass({ name, fields: listFields(module, schema) });
    default:
      throw new Error(`the field ${field} has no Python type: extend formatType`);
  }
}

function toSnakeCase(name: string): string {
  return name.replace(/[A-Z]/g, (letter) => `_${letter.toLowerCase()}`);
}
