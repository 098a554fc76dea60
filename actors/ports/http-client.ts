/** Outgoing HTTP requests, of which only the outcome matters. */
export interface HttpClient {
  /**
   * Sends a POST with the JSON text `body`, or a GET if there is none. Calls `done` once, within
   * `timeoutMs`: without a failure for a 2xx status, and otherwise with a cause such as
   * "HTTP status 404" or "ECONNREFUSED". The cause contains no part of the URL or of the response,
   * because every user may read it.
   */
  send(request: HttpClientRequest, done: (failure?: string) => void): void;
}

export interface HttpClientRequest {
  readonly url: string;
  readonly body: string | undefined;
  readonly timeoutMs: number;
}

/** Returns a client that passes each outcome to `deliver`, which may delay or drop it. */
export function wrapHttpClient(
  client: HttpClient,
  deliver: (call: () => void) => void,
): HttpClient {
  return {
    send: (request, done) => client.send(request, (failure) => deliver(() => done(failure))),
  };
}
