/** A page with one searchable table, whose rows may have a line of explanation below them. */
import { Fragment, type VNode } from 'preact';
import { type Content, html } from '../../ui/html.ts';
import type { RequestState } from '../api/use-request.ts';
import { formatNumber } from '../components/format.ts';
import { Panel } from '../components/panel.ts';
import { matchesSearch, SearchField } from '../components/search.ts';
import { rowKeys, useKeys } from '../navigation/keys.ts';
import { route } from '../navigation/route.ts';
import { Prose } from './prose.ts';

const ROWS_SHOWN = 200;

export interface ListRow {
  readonly key: string;
  /** What the search looks at. */
  readonly words: readonly unknown[];
  /** The `td` elements. */
  readonly cells: Content;
  /** Why the row needs attention, as the master words it. */
  readonly message?: string | undefined;
}

export interface ListPageProps {
  readonly title: string;
  readonly result: RequestState<unknown>;
  readonly searchLabel: string;
  /** The `th` elements. */
  readonly headers: Content;
  readonly rows: readonly ListRow[];
  /** Shown instead of the table if there are no rows. */
  readonly children: Content;
}

export function ListPage({
  title,
  result,
  searchLabel,
  headers,
  rows,
  children,
}: ListPageProps): VNode {
  useKeys(rowKeys);
  if (rows.length === 0)
    return html`<${Panel} title=${title} result=${result}>${result.value && children}<//>`;
  const found = rows.filter(({ words }) => matchesSearch(route.value.query.q ?? '', words));
  const renderRow = ({ key, cells, message }: ListRow) => html`<${Fragment} key=${key}>
    <tr>${cells}</tr>
    ${message && html`<tr class="message"><td colspan="99"><${Prose} text=${message} /></td></tr>`}
  <//>`;
  return html`<${Panel} title=${title} note=${formatNumber(found.length)} result=${result} class="list-page">
    <div class="buttons pad"><${SearchField} label=${searchLabel} /></div>
    ${
      found.length === 0
        ? html`<p class="empty">Nothing matches.</p>`
        : html`<table><thead><tr>${headers}</tr></thead><tbody>${found.slice(0, ROWS_SHOWN).map(renderRow)}</tbody></table>`
    }
    ${found.length > ROWS_SHOWN && html`<footer>These are the first ${ROWS_SHOWN}. Search for the others.</footer>`}
  <//>`;
}

/** Returns the items of all pages. `readPage` gets the `id` of the last item so far. */
export async function readAll<Item extends { readonly id: string }>(
  readPage: (
    after: string | undefined,
  ) => Promise<readonly [items: readonly Item[], more: boolean]>,
): Promise<Item[]> {
  const all: Item[] = [];
  for (;;) {
    const [items, more] = await readPage(all.at(-1)?.id);
    all.push(...items);
    if (!more || items.length === 0) return all;
  }
}
