/** The two things that have no address, since they only lead to one: the keys, and "go to". */
import { signal } from '@preact/signals';
import type { VNode } from 'preact';
import { useLayoutEffect, useRef } from 'preact/hooks';
import { type Content, html } from '../../view/html.ts';
import { nextTheme, theme } from '../../view/theme.ts';
import { authorization, forgetLogin } from '../link/credentials.ts';
import { connect, session } from '../link/link.ts';
import { presentKeys } from './keys.ts';

const shown = signal<'go' | 'help' | undefined>(undefined);
export const dialog = {
  shown,
  show(which?: 'go' | 'help'): void {
    shown.value = which;
  },
};

export function Dialog({ label, children }: { label: string; children: Content }): VNode {
  const element = useRef<HTMLDialogElement>(null);
  useLayoutEffect(() => {
    const opened = element.current!;
    opened.showModal();
    // Gives the focus back.
    return () => opened.close();
  }, []);
  return html`<dialog
    ref=${element}
    class="panel"
    aria-label=${label}
    onCancel=${() => dialog.show()}
    onClick=${({ target }: Event) => target === element.current && dialog.show()}
  >
    ${children}
  </dialog>`;
}

const keyNames: Readonly<Record<string, string>> = {
  ArrowLeft: '←',
  ArrowRight: '→',
  ArrowUp: '↑',
  ArrowDown: '↓',
  ' ': 'Space',
};

export function Help(): VNode {
  const known = session.value;
  const logOut = () => {
    forgetLogin();
    session.value = undefined;
    dialog.show();
    connect();
  };
  return html`<${Dialog} label="You, colours and keys">
    <header>
      <h2>${known ? `You are ${known.owner}` : 'Keys'}</h2>
      ${known && html`<small>mesozoo ${known.version}</small>`}
    </header>
    <dl class="keys pad">
      ${Object.entries(presentKeys()).map(
        ([key, [meaning]]) => html`<dt><kbd>${keyNames[key] ?? key}</kbd></dt><dd>${meaning}</dd>`,
      )}
    </dl>
    <div class="buttons pad">
      <button class="button" onClick=${() => dialog.show()}>Close</button>
      <button class="button" onClick=${nextTheme}>Colours: ${theme.value}</button>
      ${authorization() && html`<button class="button" onClick=${logOut}>Log out</button>`}
    </div>
  <//>`;
}
