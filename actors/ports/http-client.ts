/** Outgoing HTTP requests, of which only the outcome matters. */
export interface HttpClient {
  /** Sends a POST, or a GET if there is no body. Calls `done` once, within `timeoutMs`. */
  send(request: HttpClientRequest, done: (outcome: HttpOutcome) => void): void;
}

export interface HttpClientRequest {
  readonly url: string;
  readonly body?: string | undefined;
  /** Default: `application/json`. */
  readonly contentType?: string | undefined;
  readonly timeoutMs: number;
}

export type HttpOutcome =
  /** `bodyStart` has at least the first 256 bytes of the response, if those arrive in time. */
  | {
      readonly status: number;
      readonly bodyStart: string;
      readonly retryAfterMs?: number | undefined;
    }
  /** A cause such as "ECONNREFUSED". It has no part of the URL, because every user may read it. */
  | { readonly error: string };

/** Returns a client that passes each outcome to `deliver`, which may delay or drop it. */
export function wrapHttpClient(
  client: HttpClient,
  deliver: (call: () => void) => void,
): HttpClient {
  return {
    send: (request, done) => client.send(request, (outcome) => deliver(() => done(outcome))),
  };
}
