/** Reads the YAML or JSON of job files and service files. All errors are BAD_ARGUMENT. */

import { isAlias, isMap, isNode, isSeq, parseDocument } from 'yaml';
import { MesozooError } from '#protocol/core/errors.ts';
import { limits } from '#protocol/core/limits.ts';
import { SIZE_EXPECTED, TIME_EXPECTED } from '#protocol/core/units.ts';
import { getFieldUnit, isTextForNumber } from '#protocol/core/validation.ts';
import { extensionKey } from '#protocol/tasks/job-file.ts';
import { decodeText } from '#runtime/basics/user-text.ts';
import { type InputLimit, readInputSync } from '../../core/bounded-input.ts';

export interface FieldIssue {
  readonly path: readonly PropertyKey[];
  readonly message: string;
}

/**
 * Enough YAML aliases for the largest job, but too few for nested aliases to exhaust memory
 * ("billion laughs").
 */
const ALIASES_MAX = 100_000;

const NUMBER_EXPECTED = {
  MiB: SIZE_EXPECTED,
  seconds: TIME_EXPECTED,
  plain: 'expected a number, without quotes or a unit',
};

export const documentLimit: InputLimit = {
  bytesMax: limits.documentBytes,
  remedy: 'split it into several files',
};

/** `unchecked` is as for `decodeText`. */
export function readText(path: string, unchecked?: RegExp): string {
  return decodeText(readInputSync(path, documentLimit), path, unchecked);
}

/** Returns the document without its `x-` keys. `remedy` is the advice for a file with several documents. */
export function parseFields(text: string, source: string, remedy: string): unknown {
  const value = parseYamlOrJson(text, source, remedy);
  if (typeof value === 'object' && value !== null)
    for (const key of Object.keys(value))
      if (extensionKey.test(key)) Reflect.deleteProperty(value, key);
  return value;
}

/** Returns the line of a field, from 1. For a missing field, that is the line of its parent. */
export function findLine(text: string, path: FieldIssue['path']): number {
  const document = parseDocument(text);
  let node: unknown = document.contents;
  let offset = document.contents?.range[0] ?? 0;
  for (const name of path) {
    if (isAlias(node)) node = node.resolve(document);
    const pair = isMap(node) ? node.items.find(({ key }) => String(key) === name) : undefined;
    node = isSeq(node) ? node.items[Number(name)] : pair?.value;
    const start = pair?.key ?? node;
    if (isNode(start)) offset = start.range![0];
  }
  return text.slice(0, offset).split('\n').length;
}

export function formatIssue({ path, message }: FieldIssue): string {
  if (isTextForNumber({ message }))
    return `${path.join('.')}: ${NUMBER_EXPECTED[getFieldUnit(path.at(-1)) ?? 'plain']}`;
  // YAML parses unquoted `true` and `022` as a boolean and a number.
  const hint = /expected string, received (number|boolean)/.test(message)
    ? ': put it in quotes'
    : '';
  return path.length === 0 ? message : `${path.map(String).join('.')}: ${message}${hint}`;
}

/** Returns the field names of the object at `path`. An array unwraps to its element, like an optional. */
export function listFields(schema: object, path: FieldIssue['path']): string[] {
  const { unwrap, shape = {} } = schema as { unwrap?(): object; shape?: Record<string, object> };
  if (unwrap) return listFields(unwrap.call(schema), path);
  const [name, ...rest] = path.filter((one) => typeof one === 'string');
  return name === undefined ? Object.keys(shape) : listFields(shape[name] ?? {}, rest);
}

/** Tries JSON first: JSON is valid YAML, but JSON.parse is a hundred times faster. */
function parseYamlOrJson(text: string, source: string, remedy: string): unknown {
  try {
    const value: unknown = JSON.parse(text);
    // Of two equal keys, JSON.parse silently keeps the last. The parser below names their line.
    if (countKeys(text) === countKeys(JSON.stringify(value))) return value;
  } catch (cause) {
    if (/\.json$/i.test(source))
      throw badArgument(`${source} is not JSON: ${(cause as Error).message}`, cause);
  }
  try {
    const document = parseDocument(text, { merge: true });
    // A warning means that a tag was dropped, so `!cmd x` would run as `x`. Treat it as an error.
    const [issue] = [...document.errors, ...document.warnings];
    if (issue?.code === 'MULTIPLE_DOCS')
      throw new Error(`the file has several documents (---); ${remedy}`);
    if (issue !== undefined) throw issue;
    return document.toJS({ maxAliasCount: ALIASES_MAX });
  } catch (cause) {
    const format = /\.json$/i.test(source) ? 'JSON' : 'YAML';
    const hint = hintAtNoBreakSpace(text);
    const reason = (cause as Error).message.trimEnd();
    throw badArgument(`${source} is not valid ${format}: ${reason}${hint}`, cause);
  }
}

/** Text that is copied from a web page has them, and they look like any other space. */
export function hintAtNoBreakSpace(text: string): string {
  const at = text.split('\n').findIndex((line) => /(^ *|[:-])\u00a0/.test(line));
  return at < 0 ? '' : `\nmesozoo: line ${at + 1} has a no-break space: type a plain one`;
}

function countKeys(json: string): number {
  return (
    json
      .replace(/\\./g, '')
      .replace(/"[^"]*"/g, '')
      .split(':').length - 1
  );
}

export function badArgument(message: string, cause?: unknown): MesozooError {
  return new MesozooError('BAD_ARGUMENT', message, { cause });
}
