/** Validates client requests, once, at the API boundary. Each error names the offending field. */

import type { z } from 'zod';
import { MesozooError } from '#protocol/core/errors.ts';
import { shorten } from '#protocol/core/format.ts';
import { limits } from '#protocol/core/limits.ts';
import { getValueAt } from '#protocol/core/validation.ts';
import { validatePath } from '#protocol/znodes/paths.ts';
import {
  type sessionRequests,
  type ZnodeRequestName,
  znodeRequests,
} from '#protocol/znodes/znode-api.ts';

export type ZnodeBody<Name extends ZnodeRequestName> = z.output<(typeof znodeRequests)[Name]>;
export type AnyZnodeBody = { [Name in ZnodeRequestName]: ZnodeBody<Name> }[ZnodeRequestName];
export type SessionRequestName = keyof typeof sessionRequests;
export type SessionBody<Name extends SessionRequestName> = z.output<(typeof sessionRequests)[Name]>;
export type MultiOperationBody = ZnodeBody<'multi'>['operations'][number];

const writeNames: ReadonlySet<ZnodeRequestName> = new Set([
  'create',
  'set',
  'delete',
  'multi',
  'acl.set',
]);

export function isWrite(name: ZnodeRequestName): boolean {
  return writeNames.has(name);
}

/** Throws BAD_REQUEST, UNKNOWN_FIELD, BAD_PATH, PAYLOAD_TOO_LARGE. */
export function parseZnodeRequest<Name extends ZnodeRequestName>(
  name: Name,
  value: Record<string, unknown>,
): ZnodeBody<Name> {
  const body = parseBody(znodeRequests[name], value) as AnyZnodeBody;
  if ('path' in body) checkPath(body.path, 'sequential' in body && body.sequential, '');
  if ('paths' in body)
    body.paths.forEach((path, index) => void checkPath(path, false, `paths[${index}]: `));
  if ('operations' in body) {
    body.operations.forEach((operation, index) => {
      const prefix = `operations[${index}]: `;
      checkPath(operation.path, operation.op === 'create' && operation.sequential, prefix);
      checkData(operation, prefix);
    });
  } else {
    checkData(body, '');
  }
  return body as ZnodeBody<Name>;
}

/** Throws BAD_REQUEST, UNKNOWN_FIELD, BAD_PATH. */
export function parseBody<Schema extends z.ZodType>(
  schema: Schema,
  value: unknown,
): z.output<Schema> {
  const parsed = schema.safeParse(value);
  if (!parsed.success) throw toValidationError(parsed.error, value);
  return parsed.data;
}

function checkPath(path: string, sequential: boolean, prefix: string): void {
  const error = validatePath(path, sequential);
  if (error !== undefined) throw new MesozooError('BAD_PATH', `${prefix}${error}: ${quote(path)}`);
}

function checkData(body: object, prefix: string): void {
  const { data, dataBase64 } = body as { data?: string | Uint8Array; dataBase64?: string };
  if (data !== undefined && dataBase64 !== undefined) {
    throw new MesozooError('BAD_REQUEST', `${prefix}specify either data or dataBase64, not both`);
  }
  const bytes =
    typeof data === 'string'
      ? Buffer.byteLength(data)
      : (data?.length ?? Buffer.byteLength(dataBase64 ?? '', 'base64'));
  if (bytes > limits.znodeDataBytes) {
    throw new MesozooError(
      'PAYLOAD_TOO_LARGE',
      `${prefix}the data is ${bytes} bytes long; a znode holds at most ${limits.znodeDataBytes}`,
    );
  }
}

function toValidationError({ issues }: z.ZodError, value: unknown): MesozooError {
  const unknown = issues.find((issue) => issue.code === 'unrecognized_keys');
  if (unknown !== undefined) {
    const names = unknown.keys.map((key) => `"${fieldName([...unknown.path, key])}"`);
    return new MesozooError('UNKNOWN_FIELD', `unknown field ${names.join(', ')}`);
  }
  const [first] = issues;
  if (first === undefined) return new MesozooError('BAD_REQUEST');
  const field = fieldName(first.path);
  const given = getValueAt(value, first.path);
  if (first.path.at(-1) === 'path' && typeof given === 'string')
    return new MesozooError('BAD_PATH', `${field}: ${validatePath(given) ?? first.message}`);
  return new MesozooError('BAD_REQUEST', `invalid field "${field}": ${first.message}`);
}

function fieldName(path: readonly PropertyKey[]): string {
  return path
    .map((key, index) =>
      typeof key === 'number' ? `[${key}]` : `${index === 0 ? '' : '.'}${String(key)}`,
    )
    .join('');
}

const QUOTED_LENGTH_MAX = 100;

function quote(text: string): string {
  return JSON.stringify(shorten(text, QUOTED_LENGTH_MAX));
}
