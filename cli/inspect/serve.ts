/** `mesozoo inspect --serve`: serves the inspector's web page until Ctrl-C. */
import { spawn } from 'node:child_process';
import { version } from '../../runtime/process/version.ts';
import { serveInspection } from '../../web/server/inspector-server.ts';
import { type Context, waitForInterrupt } from '../core/context.ts';
import { signalToExitCode } from '../core/exit-codes.ts';

export interface ServeOptions {
  readonly host: string;
  readonly port: number;
  readonly open: boolean;
}

export async function serveInspector(context: Context, options: ServeOptions): Promise<number> {
  const { ports, cluster } = context.connection;
  const { host, port } = options;
  const server = await serveInspection({ ...ports, cluster, version, host, port });
  context.print(`${server.url}\n`);
  context.report(`Serving the statecharts of "${cluster}". Press Ctrl-C to stop.`);
  if (options.open) openBrowser(server.url, (reason) => context.report(`mesozoo: ${reason}`));
  const signal = await waitForInterrupt(context);
  await server.close();
  return signalToExitCode(signal);
}

function openBrowser(url: string, failed: (reason: string) => void): void {
  const program = process.platform === 'darwin' ? 'open' : 'xdg-open';
  const child = spawn(program, [url], { stdio: 'ignore', detached: true });
  child.on('error', () => failed(`cannot start a browser (${program}); open ${url} manually`));
  child.unref();
}
