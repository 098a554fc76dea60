import type { VNode } from 'preact';
import { type Content, html } from '../../ui/html.ts';

export interface ButtonGroupProps {
  readonly label: string;
  readonly choices: readonly (readonly [value: string, title: Content])[];
  readonly value: string;
  readonly choose: (value: string) => void;
}

/** A group of buttons of which one is selected. */
export function ButtonGroup({ label, choices, value, choose }: ButtonGroupProps): VNode {
  return html`<div class="button-group" role="group" aria-label=${label}>
    ${choices.map(
      ([one, title]) =>
        html`<button type="button" aria-pressed=${one === value} onClick=${() => choose(one)}>${title}</button>`,
    )}
  </div>`;
}
