/**
 * Credentials live in sessionStorage and end with the tab. They are never put in a cookie or the
 * browser's HTTP auth cache.
 */
const storageKey = 'mesozoo-login';

/** Returns the value of an HTTP `Authorization` header. */
export function getAuthorization(): string | undefined {
  const stored = sessionStorage.getItem(storageKey);
  return stored === null ? undefined : `Basic ${stored}`;
}

export function storeLogin(name: string, password: string): void {
  const bytes = new TextEncoder().encode(`${name}:${password}`);
  sessionStorage.setItem(storageKey, btoa(String.fromCharCode(...bytes)));
}

export function clearLogin(): void {
  sessionStorage.removeItem(storageKey);
}

/**
 * Moves the `#login=…` that `mesozoo ui` prints from the URL into sessionStorage. Returns whether
 * it was present.
 */
export function consumeLoginFromUrl(): boolean {
  const encoded = /^#login=([\w+/=-]+)$/.exec(location.hash)?.[1];
  if (encoded === undefined) return false;
  sessionStorage.setItem(storageKey, encoded.replaceAll('-', '+').replaceAll('_', '/'));
  history.replaceState(null, '', location.pathname);
  return true;
}
