import type { VNode } from 'preact';
import { type Content, html } from '../../view/html.ts';

export interface SwitchesProps {
  readonly label: string;
  readonly choices: readonly (readonly [value: string, title: Content])[];
  readonly value: string;
  readonly choose: (value: string) => void;
}

/** One of a few. */
export function Switches({ label, choices, value, choose }: SwitchesProps): VNode {
  return html`<div class="switches" role="group" aria-label=${label}>
    ${choices.map(
      ([one, title]) =>
        html`<button type="button" aria-pressed=${one === value} onClick=${() => choose(one)}>${title}</button>`,
    )}
  </div>`;
}
