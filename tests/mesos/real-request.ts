/** Sends a request to a local port with exactly the given headers. `fetch` would add its own. */
import { request as httpRequest } from 'node:http';
import { normalizeRequest, type Request, TestResponse } from './http-response.ts';

export function sendTo(port: number, request: Request): TestResponse {
  const { body, ...head } = normalizeRequest(request);
  const sentMs = performance.now();
  const result = new TestResponse(() => outgoing.destroy());
  const onClose = () => {
    result.isClosed = true;
  };
  const outgoing = httpRequest({ ...head, host: '127.0.0.1', port, agent: false }, (response) => {
    Object.assign(result, { status: response.statusCode, headers: response.headers });
    response
      .on('data', (bytes) => result.chunks.push({ afterMs: performance.now() - sentMs, bytes }))
      .on('end', () => {
        result.isEnded = true;
      })
      .on('close', onClose);
  });
  outgoing.on('error', onClose).end(body);
  return result;
}
