/**
 * Client-side validation, done before a write gets its number. A write that the owner rejected
 * without applying it would leave a gap in the numbers, so this repeats every check of the NATS
 * API, and the ACL checks of the tree.
 */
import type { z } from 'zod';
import { MesozooError } from '#protocol/core/errors.ts';
import { limits } from '#protocol/core/limits.ts';
import { validateAcl } from '#protocol/znodes/acl.ts';
import type { AclEntry } from '#protocol/znodes/operations.ts';
import { validatePath } from '#protocol/znodes/paths.ts';
import {
  type ZnodeRequest,
  type ZnodeRequestName,
  znodeRequests,
} from '#protocol/znodes/znode-api.ts';

export const writeNames: ReadonlySet<ZnodeRequestName> = new Set([
  'create',
  'set',
  'delete',
  'multi',
  'acl.set',
]);

/** Returns the validation error, or undefined if the request is valid. */
export function validateRequest<Name extends ZnodeRequestName>(
  name: Name,
  request: ZnodeRequest<Name>,
): MesozooError | undefined {
  const parsed = znodeRequests[name].safeParse(request);
  if (!parsed.success) return toSchemaError(parsed.error);
  const value = parsed.data as Record<string, unknown>;
  for (const field of ['sessionId', 'number', 'auth'])
    if (value[field] !== undefined)
      return new MesozooError(
        'BAD_REQUEST',
        `"${field}" is set by the session and must not be in the request`,
      );
  if (name === 'multi') return validateMulti(value.operations as Record<string, unknown>[]);
  return 'path' in value ? validateNode(value) : undefined;
}

function validateMulti(operations: readonly Record<string, unknown>[]): MesozooError | undefined {
  let bytes = 0;
  for (const operation of operations) {
    const error = validateNode(operation);
    if (error !== undefined) return error;
    bytes += dataBytes(operation) + String(operation.path).length;
  }
  if (bytes > limits.multiBytes)
    return new MesozooError(
      'PAYLOAD_TOO_LARGE',
      `the multi has ${bytes} bytes, more than ${limits.multiBytes}`,
    );
  return undefined;
}

function validateNode(value: Record<string, unknown>): MesozooError | undefined {
  const error = validatePath(String(value.path), value.sequential === true);
  if (error !== undefined) return new MesozooError('BAD_PATH', error);
  const aclError = value.acl === undefined ? undefined : validateAcl(value.acl as AclEntry[]);
  if (aclError !== undefined) return new MesozooError('INVALID_ACL', aclError);
  if (value.data !== undefined && value.dataBase64 !== undefined)
    return new MesozooError('BAD_REQUEST', 'specify either data or dataBase64, not both');
  const bytes = dataBytes(value);
  if (bytes > limits.znodeDataBytes)
    return new MesozooError(
      'PAYLOAD_TOO_LARGE',
      `the data is ${bytes} bytes long; the limit is ${limits.znodeDataBytes}`,
    );
  return undefined;
}

const textEncoder = new TextEncoder();

/** Returns the size of the data in a create or set. */
export function dataBytes(value: Record<string, unknown>): number {
  const { data, dataBase64 } = value;
  if (data instanceof Uint8Array) return data.length;
  if (typeof data === 'string') return textEncoder.encode(data).length;
  if (typeof dataBase64 === 'string') return Math.floor((dataBase64.length * 3) / 4);
  return 0;
}

/** Returns the size of the data that a pending request keeps in memory. */
export function requestBytes(request: Record<string, unknown>): number {
  const operations = request.operations as Record<string, unknown>[] | undefined;
  if (operations === undefined) return dataBytes(request);
  return operations.reduce((sum, operation) => sum + dataBytes(operation), 0);
}

function toSchemaError(error: z.ZodError): MesozooError {
  const issue = error.issues[0];
  if (issue === undefined) return new MesozooError('BAD_REQUEST');
  const field = issue.path.join('.');
  return new MesozooError(
    issue.code === 'unrecognized_keys' ? 'UNKNOWN_FIELD' : 'BAD_REQUEST',
    field === '' ? issue.message : `${field}: ${issue.message}`,
  );
}
