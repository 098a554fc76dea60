/** The two modal dialogs, which have no route: keyboard help and "Go to". */
import { signal } from '@preact/signals';
import type { VNode } from 'preact';
import { useLayoutEffect, useRef } from 'preact/hooks';
import { type Content, html } from '../../ui/html.ts';
import { cycleTheme, theme } from '../../ui/theme.ts';
import { connect, session } from '../api/connection.ts';
import { clearLogin, getAuthorization } from '../api/credentials.ts';
import { getActiveKeys } from '../navigation/keys.ts';
import { buildHref, navigate } from '../navigation/route.ts';

const shown = signal<'goTo' | 'help' | undefined>(undefined);
export const dialog = {
  shown,
  show(which?: 'goTo' | 'help'): void {
    shown.value = which;
  },
};

export function Dialog({ label, children }: { label: string; children: Content }): VNode {
  const element = useRef<HTMLDialogElement>(null);
  useLayoutEffect(() => {
    const opened = element.current!;
    opened.showModal();
    // Closing restores the focus.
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
  const current = session.value;
  const logOut = () => {
    clearLogin();
    session.value = undefined;
    dialog.show();
    // The address may have the user's search, or the name of a file.
    navigate(buildHref('overview'), { replace: true });
    connect();
  };
  return html`<${Dialog} label="Account, theme and keyboard shortcuts">
    <header>
      <h2>${current ? `Logged in as ${current.owner}` : 'Keyboard shortcuts'}</h2>
      ${current && html`<small>mesozoo ${current.version}</small>`}
    </header>
    <dl class="keys pad">
      ${Object.entries(getActiveKeys()).map(
        ([key, [description]]) =>
          html`<dt><kbd>${keyNames[key] ?? key}</kbd></dt><dd>${description}</dd>`,
      )}
    </dl>
    <div class="buttons pad">
      <button class="button" onClick=${() => dialog.show()}>Close</button>
      <button class="button" onClick=${cycleTheme}>Theme: ${theme.value}</button>
      ${getAuthorization() && html`<button class="button" onClick=${logOut}>Log out</button>`}
    </div>
  <//>`;
}
