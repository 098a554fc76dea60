import type { Login } from '../../protocol/auth/logins.ts';

/** `host`: `name:port` of a master. A browser sends nothing of what follows `#`, and the page takes it out at once. */
export function pageLink(host: string, login?: Login): string {
  if (login === undefined) return `http://${host}`;
  return `http://${host}/#login=${Buffer.from(`${login.user}:${login.password}`).toString('base64url')}`;
}
