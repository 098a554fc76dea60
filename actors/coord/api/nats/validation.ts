/** Validates client requests, once, at the API boundary. Each error names the offending field. */
import type { z } from 'zod';
import { MesozooError } from '#protocol/core/errors.ts';
import { limits } from '#protocol/core/limits.ts';
import { validatePath } from '#protocol/znodes/paths.ts';
import {
  ownerPing,
  sessionRequests,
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
  const parsed = znodeRequests[name].safeParse(value);
  if (!parsed.success) throw toValidationError(parsed.error.issues, value);
  const body = parsed.data as AnyZnodeBody;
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

/** Throws BAD_REQUEST, UNKNOWN_FIELD. */
export function parseSessionRequest<Name extends SessionRequestName>(
  name: Name,
  value: Record<string, unknown>,
): SessionBody<Name> {
  const parsed = sessionRequests[name].safeParse(value);
  if (!parsed.success) throw toValidationError(parsed.error.issues, value);
  return parsed.data as SessionBody<Name>;
}

/** Throws BAD_REQUEST, UNKNOWN_FIELD. */
export function parseOwnerPing(value: Record<string, unknown>): z.output<typeof ownerPing> {
  const parsed = ownerPing.safeParse(value);
  if (!parsed.success) throw toValidationError(parsed.error.issues, value);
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

interface Issue {
  readonly code: string;
  readonly message: string;
  readonly path: readonly PropertyKey[];
  readonly keys?: readonly string[];
  readonly errors?: readonly (readonly Issue[])[];
}

function toValidationError(
  issues: readonly unknown[],
  value: Record<string, unknown>,
): MesozooError {
  const all = issues as readonly Issue[];
  const unknown = all.find(({ code }) => code === 'unrecognized_keys');
  if (unknown !== undefined) {
    const names = (unknown.keys ?? []).map((key) => `"${fieldName([...unknown.path, key])}"`);
    return new MesozooError('UNKNOWN_FIELD', `unknown field ${names.join(', ')}`);
  }
  const [first] = all;
  if (first === undefined) return new MesozooError('BAD_REQUEST');
  const field = fieldName(first.path);
  if (
    first.path[first.path.length - 1] === 'path' &&
    typeof valueAt(value, first.path) === 'string'
  ) {
    const path = valueAt(value, first.path) as string;
    return new MesozooError('BAD_PATH', `${field}: ${validatePath(path) ?? first.message}`);
  }
  return new MesozooError('BAD_REQUEST', `invalid field "${field}": ${first.message}`);
}

function valueAt(value: unknown, path: readonly PropertyKey[]): unknown {
  let at = value;
  for (const key of path) at = (at as Record<PropertyKey, unknown> | undefined)?.[key];
  return at;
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
  return JSON.stringify(
    text.length > QUOTED_LENGTH_MAX ? `${text.slice(0, QUOTED_LENGTH_MAX)}…` : text,
  );
}
