/** Name and password stay in this tab, and go with it: never in a cookie, nor in the browser's own keeping. */
const storageKey = 'mesozoo-login';

/** As the header of HTTP has it. */
export function authorization(): string | undefined {
  const kept = sessionStorage.getItem(storageKey);
  return kept === null ? undefined : `Basic ${kept}`;
}

export function keepLogin(name: string, password: string): void {
  const bytes = new TextEncoder().encode(`${name}:${password}`);
  sessionStorage.setItem(storageKey, btoa(String.fromCharCode(...bytes)));
}

export function forgetLogin(): void {
  sessionStorage.removeItem(storageKey);
}

/** `#login=…`, as `mesozoo page` prints it, leaves the address at once. True if it was there. */
export function takeLoginFromAddress(): boolean {
  const given = /^#login=([\w+/=-]+)$/.exec(location.hash)?.[1];
  if (given === undefined) return false;
  sessionStorage.setItem(storageKey, given.replaceAll('-', '+').replaceAll('_', '/'));
  history.replaceState(null, '', location.pathname);
  return true;
}
