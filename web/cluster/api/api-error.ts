import type { ErrorBody, ErrorCode } from '../../../protocol/core/errors.ts';

/** The browser's counterpart of the errors in protocol/core/errors.ts. */
export class ApiError extends Error {
  override readonly name = 'ApiError';
  readonly code: ErrorCode;
  /** True if the request certainly had no effect. */
  readonly definite: boolean;
  readonly field: string | undefined;

  constructor({ code, message, definite, field }: ErrorBody) {
    super(message);
    this.code = code;
    this.definite = definite;
    this.field = field;
  }

  /** True if the same request may succeed when retried. */
  get isTransient(): boolean {
    return ['UNAVAILABLE', 'NOT_LEADER', 'TIMEOUT', 'CONNECTION_LOST'].includes(this.code);
  }

  /** True if the error is itself the current answer, as for an object that no longer exists. */
  get isAnswer(): boolean {
    return this.definite && !this.isTransient && this.code !== 'TOO_MANY_REQUESTS';
  }
}

/** Rethrows any other error, since that is a bug in the web UI. */
export function asApiError(error: unknown): ApiError {
  if (error instanceof ApiError) return error;
  throw error;
}
