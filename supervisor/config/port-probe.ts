/** Checks whether a TCP port is available. */
import { createServer } from 'node:net';

/**
 * Tries to listen on the port. Resolves with the error code (`EADDRINUSE`, …), or undefined if the
 * port is available.
 */
export function probePort(port: number, host: string): Promise<string | undefined> {
  const server = createServer();
  return new Promise((resolve) => {
    server.once('error', ({ code }: NodeJS.ErrnoException) => resolve(code ?? 'unknown error'));
    server.listen(port, host, () => server.close(() => resolve(undefined)));
  });
}
