/**
 * Builds HTTP responses as Mesos does. Its clients are strict: JSON has no charset, and an empty
 * response no Content-Type.
 */
import type { HttpRequest, HttpResponse } from '../../ports/actor.ts';

const phrases = {
  400: 'Bad Request',
  401: 'Unauthorized',
  403: 'Forbidden',
  404: 'Not Found',
  409: 'Conflict',
  500: 'Internal Server Error',
  501: 'Not Implemented',
  503: 'Service Unavailable',
} as const;

export function emptyResponse(status: number): HttpResponse {
  return { status, body: '' };
}

export function textResponse(status: number, body: string): HttpResponse {
  return { status, contentType: 'text/plain; charset=utf-8', body };
}

/** A response whose body is only its status, such as `404 Not Found.` */
export function statusResponse(status: keyof typeof phrases): HttpResponse {
  return textResponse(status, `${status} ${phrases[status]}.`);
}

export function methodNotAllowed(allowed: readonly string[], method: string): HttpResponse {
  const expected = allowed.map((each) => `'${each}'`).join(', ');
  const text = `405 Method Not Allowed. Expecting one of { ${expected} }, but received '${method}'.`;
  return { ...textResponse(405, text), headers: { Allow: allowed.join(', ') } };
}

/** `location` has no scheme: `//host:port/path`. */
export function redirectTo(location: string): HttpResponse {
  return { ...emptyResponse(307), headers: { Location: location } };
}

/** A 200 response of a pre-v1 endpoint. With `?jsonp=f` the JSON is wrapped in a call of `f`. */
export function jsonResponse(request: Pick<HttpRequest, 'query'>, value: unknown): HttpResponse {
  return serializedJsonResponse(request, JSON.stringify(value));
}

/** Like `jsonResponse`, for serialized JSON. Chunks are not copied, so responses can share them. */
export function serializedJsonResponse(
  { query }: Pick<HttpRequest, 'query'>,
  json: string | readonly Uint8Array[],
): HttpResponse {
  const callback = query.get('jsonp');
  if (callback === undefined) return { status: 200, contentType: 'application/json', body: json };
  if (!/^[\w$.]{1,200}$/.test(callback))
    return textResponse(400, "Expecting 'jsonp' to be the name of a function");
  const body =
    typeof json === 'string'
      ? `${callback}(${json})`
      : [Buffer.from(`${callback}(`), ...json, Buffer.from(')')];
  return { status: 200, contentType: 'text/javascript', body };
}

/** Returns the body of a response as the chunks in which it is sent. */
export function getBodyChunks({ body }: HttpResponse): readonly Uint8Array[] {
  if (typeof body === 'string') return [Buffer.from(body)];
  return body instanceof Uint8Array ? [body] : body;
}
