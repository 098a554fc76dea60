/**
 * The files in the data directory that hold the login of `local`. The start prints their paths
 * instead of the password, because its output may go to a log.
 */
import type { Login } from '#protocol/auth/logins.ts';
import { LOCAL_USER } from '#protocol/auth/owners.ts';
import { tryReadText } from '#runtime/basics/try-read.ts';
import type { DataDirectory } from '../config/data-directory.ts';

export const loginFiles = {
  /** Only the password, for `$(cat …)` in a shell. */
  password: 'password',
  /** A page that sends the browser to the web UI with the login. */
  webUi: 'web-ui.html',
} as const;

/** `httpPort` is that of a master on this host, if there is one. Throws on a disk error. */
export function writeLoginFiles(
  data: DataDirectory,
  login: Login,
  httpPort: number | undefined,
): void {
  // No fsync: the files are rewritten at every start.
  data.writeText(loginFiles.password, `${login.password}\n`, false);
  if (httpPort === undefined) return;
  const url = formatWebUiUrl(`localhost:${httpPort}`, login);
  const page = `<!doctype html>\n<meta http-equiv="refresh" content="0; url=${url}">\n<a href="${url}">Open the web UI of mesozoo</a>\n`;
  data.writeText(loginFiles.webUi, page, false);
}

/** Returns undefined if no login has been written, as on an agent-only host. */
export function readLocalLogin(data: DataDirectory): Login | undefined {
  const password = tryReadText(data.resolve(loginFiles.password))?.trim();
  return password === undefined ? undefined : { user: LOCAL_USER, password };
}

/**
 * Builds the URL of the web UI. `host` is a master's `name:port`. The login goes into the fragment,
 * which browsers never send and the web UI removes at once.
 */
export function formatWebUiUrl(host: string, login?: Login, scheme = 'http'): string {
  if (login === undefined) return `${scheme}://${host}`;
  return `${scheme}://${host}/#login=${Buffer.from(`${login.user}:${login.password}`).toString('base64url')}`;
}
