/** `mesozoo inspect --serve`: serves the inspector's web page until Ctrl-C. */

import { spawn } from 'node:child_process';
import { randomUUID } from 'node:crypto';
import type { CreateSource } from '#runtime/inspection/listener.ts';
import { openHttpTls } from '#runtime/net/http/tls-identity.ts';
import { version } from '#runtime/process/version.ts';
import { serveInspection } from '#web/server/inspector-server.ts';
import { type Context, waitForInterrupt } from '../core/context.ts';
import { signalToExitCode } from '../core/exit-codes.ts';

export interface ServeOptions {
  readonly host: string;
  readonly port: number;
  readonly open: boolean;
  readonly createSource?: CreateSource | undefined;
  /** The session id of the chart that the page opens with. */
  readonly opened?: string | undefined;
}

export async function serveInspector(context: Context, options: ServeOptions): Promise<number> {
  const { ports, cluster } = context.connection;
  const { host, port, createSource, opened } = options;
  const tls = await openTls(context, host);
  const server = await serveInspection({
    ...ports,
    cluster,
    version,
    host,
    port,
    tls,
    createSource,
  });
  const url = opened === undefined ? server.url : `${server.url}#open=${opened}`;
  context.print(`${url}\n`);
  context.report(`Serving the statecharts of "${cluster}". Press Ctrl-C to stop.`);
  if (tls)
    context.report(
      `From other hosts, use https://. The certificate's SHA-256 is ${tls.identity.fingerprint}.`,
    );
  if (options.open) openBrowser(url, (reason) => context.report(`mesozoo: ${reason}`));
  const signal = await waitForInterrupt(context);
  tls?.close();
  await server.close();
  return signalToExitCode(signal);
}

/** A user has no access to the cluster's CA, so by default a temporary CA signs the certificate. */
function openTls(context: Context, host: string) {
  const { MESOZOO_HTTP_TLS: mode, MESOZOO_HTTP_CERT, MESOZOO_HTTP_KEY } = context.env;
  const secret = randomUUID();
  const report = (text: string) => context.report(text);
  return openHttpTls(
    {
      httpTls: mode === 'off' || mode === 'optional' ? mode : 'required',
      httpCert: MESOZOO_HTTP_CERT || undefined,
      httpKey: MESOZOO_HTTP_KEY || undefined,
      listenHosts: [host],
      names: [],
    },
    () => secret,
    { info: report, error: report },
  );
}

function openBrowser(url: string, failed: (reason: string) => void): void {
  const program = process.platform === 'darwin' ? 'open' : 'xdg-open';
  const child = spawn(program, [url], { stdio: 'ignore', detached: true });
  child.on('error', () => failed(`cannot start a browser (${program}); open ${url} manually`));
  child.unref();
}
