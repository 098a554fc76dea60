/** Answers as Mesos gives them. Its clients are strict: JSON has no charset, and an empty answer no Content-Type. */
import type { HttpAnswer, HttpRequest } from '../../ports/actor.ts';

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

export function emptyAnswer(status: number): HttpAnswer {
  return { status, body: '' };
}

export function textAnswer(status: number, body: string): HttpAnswer {
  return { status, contentType: 'text/plain; charset=utf-8', body };
}

/** With nothing to say but its status: `404 Not Found.` */
export function statusAnswer(status: keyof typeof phrases): HttpAnswer {
  return textAnswer(status, `${status} ${phrases[status]}.`);
}

export function methodNotAllowed(allowed: readonly string[], method: string): HttpAnswer {
  const expected = allowed.map((each) => `'${each}'`).join(', ');
  const text = `405 Method Not Allowed. Expecting one of { ${expected} }, but received '${method}'.`;
  return { ...textAnswer(405, text), headers: { Allow: allowed.join(', ') } };
}

/** `location` has no scheme: `//host:port/path`. */
export function redirectTo(location: string): HttpAnswer {
  return { ...emptyAnswer(307), headers: { Location: location } };
}

/** 200 of an old endpoint; with `?jsonp=f` as a call of `f`. */
export function jsonAnswer(request: Pick<HttpRequest, 'query'>, value: unknown): HttpAnswer {
  return writtenJsonAnswer(request, JSON.stringify(value));
}

/** The same of JSON that is written already. Pieces are not copied: many answers may share them. */
export function writtenJsonAnswer(
  { query }: Pick<HttpRequest, 'query'>,
  json: string | readonly Uint8Array[],
): HttpAnswer {
  const callback = query.get('jsonp');
  if (callback === undefined) return { status: 200, contentType: 'application/json', body: json };
  if (!/^[\w$.]{1,200}$/.test(callback))
    return textAnswer(400, "Expecting 'jsonp' to be the name of a function");
  const body =
    typeof json === 'string'
      ? `${callback}(${json})`
      : [Buffer.from(`${callback}(`), ...json, Buffer.from(')')];
  return { status: 200, contentType: 'text/javascript', body };
}

/** The body of an answer in the pieces in which it is sent. */
export function piecesOf({ body }: HttpAnswer): readonly Uint8Array[] {
  if (typeof body === 'string') return [Buffer.from(body)];
  return body instanceof Uint8Array ? [body] : body;
}
