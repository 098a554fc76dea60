/**
 * Runs TCP and HTTP health probes. Each uses its own connection, which is closed as soon as the
 * result is known.
 */
import type { Duplex } from 'node:stream';
import type { ProbeResult, ProbeTarget } from '#actors/ports/exec.ts';
import { MesozooError } from '#protocol/core/errors.ts';

const REDIRECTS_MAX = 10;
/** Errors that mean the agent cannot probe; they say nothing about the task's health. */
const LOCAL_ERRORS = ['EMFILE', 'ENFILE', 'ENOMEM', 'ENOBUFS'];

/** See `Processes.probe`. `connect` opens a connection to the target (connection.ts). */
export function probe(
  target: ProbeTarget,
  connect: () => Duplex,
  done: (result: ProbeResult) => void,
): { cancel(): void } {
  const { host, port, http } = target;
  let open: { destroy(): void } | undefined;
  let isOver = false;
  const cancel = () => {
    isOver = true;
    open?.destroy();
  };
  const end = (result: ProbeResult) => {
    if (isOver) return;
    cancel();
    done(result);
  };
  const failed = (error: NodeJS.ErrnoException) => {
    const { code = 'no answer', message } = error;
    if (error instanceof MesozooError) end({ failure: message });
    else end(LOCAL_ERRORS.includes(code) ? { failure: code } : { refused: code });
  };
  const get = (url: URL, redirects: number) => {
    const client = process.getBuiltinModule(http?.isSecure ? 'node:https' : 'node:http');
    const socket = connect();
    // The agent of `https` runs TLS over the option `socket`, with the name of the Host header.
    const transport = http?.isSecure
      ? { agent: false, socket }
      : { createConnection: () => socket, defaultPort: 80 };
    const options = { ...transport, rejectUnauthorized: false, headers: http?.headers };
    // For `cancel`, if the request is refused.
    open = socket.on('error', () => undefined);
    const request = client
      .request(url, options, (response) => {
        const { statusCode = 0, headers } = response;
        response.destroy();
        const next = resolveRedirect(url, statusCode, headers.location);
        if (next === undefined || isOver) end({ statusCode });
        else if (redirects === REDIRECTS_MAX) end({ refused: 'too many redirects' });
        else get(next, redirects + 1);
      })
      .on('error', failed);
    open = request;
    // Not `client.get`: if this throws for a header, the request must already have its listener.
    request.end();
  };
  const name = host.includes(':') ? `[${host}]` : host;
  try {
    if (http === undefined)
      open = connect()
        .on('connect', () => end({}))
        .on('error', failed);
    else get(new URL(`${http.isSecure ? 'https' : 'http'}://${name}:${port}${http.path}`), 0);
  } catch (error) {
    // Node refuses some headers that are valid by their syntax.
    queueMicrotask(() => failed(error as NodeJS.ErrnoException));
  }
  return { cancel };
}

/**
 * Follows redirects only within the same server, so that a task cannot direct the agent's requests
 * elsewhere.
 */
function resolveRedirect(
  from: URL,
  statusCode: number,
  location: string | undefined,
): URL | undefined {
  if (statusCode < 300 || statusCode >= 400 || location === undefined) return undefined;
  const to = URL.parse(location, from.href);
  if (to?.protocol !== from.protocol || to.host !== from.host) return undefined;
  return new URL(`${from.origin}${to.pathname}${to.search}`);
}
