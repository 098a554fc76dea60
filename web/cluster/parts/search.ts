import type { VNode } from 'preact';
import { html } from '../../view/html.ts';
import { address, setQuery } from '../frame/address.ts';

/** What is typed stands in the address as `q`. */
export function SearchField({ label }: { label: string }): VNode {
  return html`<input
    class="field search" type="search" aria-label=${label} placeholder=${label} maxlength="200" spellcheck=${false}
    value=${address.value.query.q ?? ''}
    onInput=${({ target }: Event) => setQuery({ q: (target as HTMLInputElement).value }, { replace: true })}
  />`;
}
