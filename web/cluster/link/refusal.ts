import type { ErrorBody, ErrorCode } from '../../../protocol/core/errors.ts';

/** An error of protocol/core/errors.ts, in the browser. */
export class Refusal extends Error {
  override readonly name = 'Refusal';
  readonly code: ErrorCode;
  /** Nothing was changed. */
  readonly definite: boolean;

  constructor({ code, message, definite }: ErrorBody) {
    super(message);
    this.code = code;
    this.definite = definite;
  }

  /** It says nothing of the request: the same may do in a moment. */
  get isPassing(): boolean {
    return ['UNAVAILABLE', 'NOT_LEADER', 'TIMEOUT', 'CONNECTION_LOST'].includes(this.code);
  }
}

/** Anything else that is thrown is a fault of the page, and is thrown on. */
export function asRefusal(error: unknown): Refusal {
  if (error instanceof Refusal) return error;
  throw error;
}
