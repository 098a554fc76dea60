/** The keyboard help dialog, opened with `?`. */
import type { VNode } from 'preact';
import { useEffect, useRef } from 'preact/hooks';
import * as store from '../live/store.ts';
import { html } from '../ui/html.ts';
import { Icon } from '../ui/icons.ts';
import { keyGroups } from './keyboard.ts';

export function Help(): VNode {
  const dialog = useRef<HTMLDialogElement>(null);
  useEffect(() => dialog.current!.showModal(), []);
  const hide = () => {
    store.helpShown.value = false;
  };
  return html`
    <dialog
      ref=${dialog}
      class="help"
      aria-label="Keyboard shortcuts"
      onClose=${hide}
      onClick=${(event: MouseEvent) => {
        if (event.target === dialog.current) hide();
      }}
    >
      <header>
        <h2>Keyboard shortcuts</h2>
        <button class="icon-button" aria-label="Close" onClick=${hide}><${Icon} name="close" /></button>
      </header>
      <div class="help-groups">
        ${keyGroups.map(
          ({ title, keys }) => html`<section key=${title}>
            <h3>${title}</h3>
            <dl>
              ${keys.map(
                ({ shown, description }) => html`<div key=${description}>
                  <dt>${shown.map((key) => html`<kbd key=${key}>${key}</kbd>`)}</dt>
                  <dd>${description}</dd>
                </div>`,
              )}
            </dl>
          </section>`,
        )}
      </div>
      <p class="help-mouse">
        In a chart the wheel or a pinch zooms and dragging pans; a double click fits it to the view. Shift-clicking an
        actor opens it beside the others.
      </p>
    </dialog>
  `;
}
