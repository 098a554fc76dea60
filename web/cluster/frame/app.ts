/** The frame: the line at the top, what is wrong with the connection, and the view that the address names. */
import type { VNode } from 'preact';
import { useEffect, useErrorBoundary } from 'preact/hooks';
import { type Content, html } from '../../view/html.ts';
import { nextTheme } from '../../view/theme.ts';
import { linkState, session } from '../link/link.ts';
import { address } from './address.ts';
import { dialog, Help } from './dialogs.ts';
import { GoTo } from './go-to.ts';
import { useKeys } from './keys.ts';
import { Login } from './login.ts';
import { Notice, Top } from './top.ts';
import { views } from './views.ts';

export function App(): VNode {
  const { view, id } = address.value;
  const row = views.find(({ name }) => name === view);
  const isStranger = linkState.value.is === 'stranger';
  const title = isStranger ? 'Log in' : (row?.title ?? 'No such view');
  const cluster = session.value?.cluster;
  useKeys({
    g: ['Go to a view, task, agent or role', () => dialog.show('go')],
    '/': ['Search', () => document.querySelector<HTMLElement>('main [type=search]')?.focus()],
    t: ['Light, dark, or as the system has it', nextTheme],
    '?': ['These keys', () => dialog.show('help')],
  });
  useEffect(() => {
    document.title = [id, title, cluster, 'mesozoo'].filter(Boolean).join(' · ');
  }, [id, title, cluster]);
  useEffect(() => {
    // On a phone the line of views is longer than the screen.
    document
      .querySelector('.top [aria-current]')
      ?.scrollIntoView({ inline: 'center', block: 'nearest' });
    scrollTo(0, 0);
  }, [view, id]);
  const View = isStranger
    ? Login
    : session.value === undefined
      ? Connecting
      : (row?.View ?? NoView);
  return html`
    <button class="skip button" onClick=${() => document.querySelector('main')!.focus()}>
      Skip to the view
    </button>
    <div class="head"><${Top} /><${Notice} /></div>
    <main tabindex="-1" class=${`view-${view}`}>
      <h1 class="unseen">${title}</h1>
      <${Guarded} key=${`${session.value?.owner} ${view}/${id}`}><${View} /><//>
    </main>
    ${dialog.shown.value === 'go' && html`<${GoTo} />`}
    ${dialog.shown.value === 'help' && html`<${Help} />`}
  `;
}

/** A view that fails leaves the frame as it is. */
function Guarded({ children }: { children: Content }): Content {
  const [error, retry] = useErrorBoundary(reportError);
  if (error === undefined) return children;
  return html`<p class="panel empty" role="alert">
    This view cannot be shown: ${String(error)}. <button class="link" onClick=${retry}>Try again</button>
  </p>`;
}

function Connecting(): VNode {
  return html`<p class="empty">Connecting …</p>`;
}

function NoView(): VNode {
  return html`<p class="panel empty">There is no view at this address. <a href="#/now">See Now</a></p>`;
}
