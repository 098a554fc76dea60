/**
 * The route, stored in the URL hash as `#/VIEW/ID?name=value`. It holds all view state, so that
 * links and Back work.
 */
import { signal } from '@preact/signals';

export interface Route {
  readonly view: string;
  /** Empty if the view has no id. */
  readonly id: string;
  readonly query: Readonly<Record<string, string>>;
}
/** Undefined and empty values are omitted from the URL. */
export type Query = Readonly<Record<string, string | undefined>>;

export const route = signal<Route>({ view: 'overview', id: '', query: {} });

/**
 * Throttles URL updates while the user types: one costs the browser as much as rendering a new
 * list.
 */
const TYPING_MS = 300;

/** A route that is rendered already but not yet written to the browser's URL. */
let pendingWrite:
  | { readonly href: string; readonly timer: ReturnType<typeof setTimeout> }
  | undefined;

export function trackRoute(): void {
  const read = () => {
    cancelPendingWrite();
    route.value = parseRoute(location.hash);
  };
  read();
  addEventListener('hashchange', read);
  // Flush before a link is followed or the URL is copied.
  addEventListener('click', flushPendingWrite, { capture: true });
  addEventListener('blur', flushPendingWrite);
}

/**
 * Marks the current entry of the browser's history as this user's. If it is another user's, shows
 * the Overview instead: an address may have a search or the name of a file, and a page cannot
 * delete the entries to which Back leads.
 */
export function claimRoute(user: string): void {
  const claimedBy: string | undefined = history.state?.user;
  if (claimedBy === user) return;
  history.replaceState({ user }, '', claimedBy && buildHref('overview'));
  if (claimedBy === undefined) return;
  cancelPendingWrite();
  route.value = parseRoute(location.hash);
}

export function buildHref(view: string, id = '', query: Query = {}): string {
  const entries = Object.entries(query).filter(([, value]) => value);
  const pairs = entries
    .map(([name, value]) => `${encodeReadably(name)}=${encodeReadably(value!)}`)
    .join('&');
  return `#/${view}${id && `/${encodeReadably(id)}`}${pairs && `?${pairs}`}`;
}

/** Links to the statecharts of the given actors, such as `agent.ID` or `task.ID`. */
export function buildChartsHref(...sessionIds: readonly string[]): string {
  return buildHref('charts', '', { open: sessionIds.map(encodeURIComponent).join(',') });
}

/** Navigates. With `replace` no history entry is added, which suits text that is being typed. */
export function navigate(href: string, { replace = false } = {}): void {
  if (href === (pendingWrite?.href ?? location.hash)) return;
  if (replace)
    pendingWrite = { href, timer: pendingWrite?.timer ?? setTimeout(flushPendingWrite, TYPING_MS) };
  else {
    flushPendingWrite();
    history.pushState(null, '', href);
  }
  route.value = parseRoute(href);
}

function flushPendingWrite(): void {
  if (pendingWrite !== undefined) history.replaceState(history.state, '', pendingWrite.href);
  cancelPendingWrite();
}

function cancelPendingWrite(): void {
  clearTimeout(pendingWrite?.timer);
  pendingWrite = undefined;
}

export function setQuery(changes: Query, options?: { replace?: boolean }): void {
  const { view, id, query } = route.peek();
  navigate(buildHref(view, id, { ...query, ...changes }), options);
}

function parseRoute(hash: string): Route {
  const [, view, id = '', query] = /^#\/([^/?]*)(?:\/([^?]*))?(?:\?(.*))?$/.exec(hash) ?? [];
  return {
    view: view || 'overview',
    // Unlike decodeURIComponent, URLSearchParams tolerates malformed escapes in hand-written URLs.
    id: new URLSearchParams(`id=${id.replaceAll('&', '%26')}`).get('id')!,
    query: Object.fromEntries(new URLSearchParams(query)),
  };
}

function encodeReadably(text: string): string {
  return encodeURIComponent(text.toWellFormed()).replace(/%(3A|2C|2F)/g, decodeURIComponent);
}
