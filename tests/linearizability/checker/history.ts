/** A history of client operations on versioned registers (the data of znodes). */

interface Timed {
  /** Client name, for messages. */
  readonly client: string;
  readonly path: string;
  /**
   * Taken from one monotonic clock for all clients: before the request was sent, and after its
   * reply was read.
   */
  readonly invokedMs: number;
  readonly returnedMs: number;
}

export interface Read extends Timed {
  readonly kind: 'read';
  readonly data: string;
  readonly version: number;
}

export interface Write extends Timed {
  readonly kind: 'set';
  readonly data: string;
  /** Expected version; -1 matches any. */
  readonly expected: number;
  /**
   * `unknown`: the connection was lost. The write took effect at any time after its invocation,
   * regardless of `returnedMs`, or never.
   */
  readonly outcome:
    | { readonly kind: 'ok'; readonly version: number }
    | { readonly kind: 'badVersion' }
    | { readonly kind: 'unknown' };
}

export type Operation = Read | Write;

export interface Register {
  readonly data: string;
  readonly version: number;
}

/** Formats an operation for messages. */
export function describe(operation: Operation): string {
  const { client, path, invokedMs, returnedMs } = operation;
  const when = `${invokedMs.toFixed(3)}–${isUnknown(operation) ? '?' : returnedMs.toFixed(3)}`;
  if (operation.kind === 'read')
    return `${when} ${client} reads ${path}: "${operation.data}" version ${operation.version}`;
  const { data, expected, outcome } = operation;
  const condition = expected === -1 ? '' : ` if version ${expected}`;
  const result = outcome.kind === 'ok' ? `version ${outcome.version}` : outcome.kind;
  return `${when} ${client} sets ${path} to "${data}"${condition}: ${result}`;
}

export function isUnknown(operation: Operation): boolean {
  return operation.kind === 'set' && operation.outcome.kind === 'unknown';
}
