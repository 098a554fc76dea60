/** Where the page is: `#/VIEW/ID?name=value`. All that is chosen stands there, so that links and Back work. */
import { signal } from '@preact/signals';

export interface Address {
  readonly view: string;
  /** Empty where there is none. */
  readonly id: string;
  readonly query: Readonly<Record<string, string>>;
}
/** What is undefined or empty is left out. */
export type Query = Readonly<Record<string, string | undefined>>;

export const address = signal<Address>({ view: 'now', id: '', query: {} });

/** A browser takes as long to show another address as the page to show another list. */
const TYPING_MS = 300;

/** What the page shows already, and the browser's address not yet. */
let unwritten: { readonly href: string; readonly timer: ReturnType<typeof setTimeout> } | undefined;

export function followAddress(): void {
  const read = () => {
    dropUnwritten();
    address.value = addressOf(location.hash);
  };
  read();
  addEventListener('hashchange', read);
  // Before a link is followed, or the address copied.
  addEventListener('click', write, { capture: true });
  addEventListener('blur', write);
}

export function hrefOf(view: string, id = '', query: Query = {}): string {
  const given = Object.entries(query).filter(([, value]) => value);
  const pairs = given.map(([name, value]) => `${readably(name)}=${readably(value!)}`).join('&');
  return `#/${view}${id && `/${readably(id)}`}${pairs && `?${pairs}`}`;
}

/** `sessionIds`: `agent.ID`, `task.ID`. */
export function chartsHref(...sessionIds: readonly string[]): string {
  return hrefOf('charts', '', { open: sessionIds.map(encodeURIComponent).join(',') });
}

/** With `replace` Back leads to where it led before: for what is typed letter by letter. */
export function go(href: string, { replace = false } = {}): void {
  if (href === (unwritten?.href ?? location.hash)) return;
  if (replace) unwritten = { href, timer: unwritten?.timer ?? setTimeout(write, TYPING_MS) };
  else {
    write();
    history.pushState(null, '', href);
  }
  address.value = addressOf(href);
}

function write(): void {
  if (unwritten !== undefined) history.replaceState(null, '', unwritten.href);
  dropUnwritten();
}

function dropUnwritten(): void {
  clearTimeout(unwritten?.timer);
  unwritten = undefined;
}

export function setQuery(changes: Query, how?: { replace?: boolean }): void {
  const { view, id, query } = address.peek();
  go(hrefOf(view, id, { ...query, ...changes }), how);
}

function addressOf(hash: string): Address {
  const [, view, id = '', query] = /^#\/([^/?]*)(?:\/([^?]*))?(?:\?(.*))?$/.exec(hash) ?? [];
  return {
    view: view || 'now',
    // Unlike decodeURIComponent it takes what was written by hand, wrongly.
    id: new URLSearchParams(`id=${id.replaceAll('&', '%26')}`).get('id')!,
    query: Object.fromEntries(new URLSearchParams(query)),
  };
}

function readably(text: string): string {
  return encodeURIComponent(text.toWellFormed()).replace(/%(3A|2C|2F)/g, decodeURIComponent);
}
