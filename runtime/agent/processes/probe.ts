/** TCP and HTTP checks: one connection for each, which is closed as soon as the answer is known. */
import { connect } from 'node:net';
import type { ProbeResult, ProbeTarget } from '../../../actors/ports/inside.ts';

const REDIRECTS_MAX = 10;
/** The agent is short of something: that says nothing of the task. */
const OWN_FAULTS = ['EMFILE', 'ENFILE', 'ENOMEM', 'ENOBUFS'];

/** As `Processes.probe`. */
export function probe(
  target: ProbeTarget,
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
  const failed = ({ code = 'no answer' }: NodeJS.ErrnoException) =>
    end(OWN_FAULTS.includes(code) ? { failure: code } : { refused: code });
  const get = (url: URL, redirects: number) => {
    const client = process.getBuiltinModule(http?.isSecure ? 'node:https' : 'node:http');
    const options = { agent: false, rejectUnauthorized: false };
    open = client
      .get(url, options, (response) => {
        const { statusCode = 0, headers } = response;
        response.destroy();
        const next = redirectOf(url, statusCode, headers.location);
        if (next === undefined || isOver) end({ statusCode });
        else if (redirects === REDIRECTS_MAX) end({ refused: 'too many redirects' });
        else get(next, redirects + 1);
      })
      .on('error', failed);
  };
  if (http === undefined) open = connect({ host, port }, () => end({})).on('error', failed);
  else {
    const name = host.includes(':') ? `[${host}]` : host;
    get(new URL(`${http.isSecure ? 'https' : 'http'}://${name}:${port}${http.path}`), 0);
  }
  return { cancel };
}

/** Only within the same server: a task does not send the agent elsewhere. */
function redirectOf(from: URL, statusCode: number, location: string | undefined): URL | undefined {
  if (statusCode < 300 || statusCode >= 400 || location === undefined) return undefined;
  const to = URL.parse(location, from.href);
  if (to?.protocol !== from.protocol || to.host !== from.host) return undefined;
  return new URL(`${from.origin}${to.pathname}${to.search}`);
}
