/** The application shell: top bar, connection banner, and the view that the route selects. */
import type { VNode } from 'preact';
import { useEffect, useErrorBoundary } from 'preact/hooks';
import { type Content, html } from '../../ui/html.ts';
import { cycleTheme } from '../../ui/theme.ts';
import { connectionState, session } from '../api/connection.ts';
import { useKeys } from '../navigation/keys.ts';
import { route } from '../navigation/route.ts';
import { dialog, Help } from './dialogs.ts';
import { GoTo } from './go-to.ts';
import { Login } from './login.ts';
import { OutageBanner } from './outage-banner.ts';
import { TopBar } from './top-bar.ts';
import { views } from './views.ts';

export function App(): VNode {
  const { view, id } = route.value;
  const row = views.find(({ name }) => name === view);
  const needsLogin = connectionState.value.state === 'unauthenticated';
  const title = needsLogin ? 'Log in' : (row?.title ?? 'Not found');
  const cluster = session.value?.cluster;
  useKeys({
    g: ['Go to a view, task, service, agent or role', () => dialog.show('goTo')],
    '/': ['Search', () => document.querySelector<HTMLElement>('main [type=search]')?.focus()],
    t: ['Switch theme: light, dark or system', cycleTheme],
    '?': ['Keyboard shortcuts', () => dialog.show('help')],
  });
  useEffect(() => {
    document.title = [id, title, cluster, 'mesozoo'].filter(Boolean).join(' · ');
  }, [id, title, cluster]);
  useEffect(() => {
    scrollTo(0, 0);
  }, [view, id]);
  const View = needsLogin
    ? Login
    : session.value === undefined
      ? Connecting
      : (row?.View ?? NotFound);
  return html`
    <button class="skip button" onClick=${() => document.querySelector('main')!.focus()}>
      Skip to content
    </button>
    <div class="head"><${TopBar} /><${OutageBanner} /></div>
    <main tabindex="-1" class=${`view-${view}`}>
      <h1 class="visually-hidden">${title}</h1>
      <${ErrorBoundary} key=${`${session.value?.owner} ${view}/${id}`}><${View} /><//>
    </main>
    ${dialog.shown.value === 'goTo' && html`<${GoTo} />`}
    ${dialog.shown.value === 'help' && html`<${Help} />`}
  `;
}

/** Keeps the shell usable when a view throws. */
function ErrorBoundary({ children }: { children: Content }): Content {
  const [error, retry] = useErrorBoundary(reportError);
  if (error === undefined) return children;
  return html`<p class="panel empty" role="alert">
    This view failed to render: ${String(error)}. <button class="link" onClick=${retry}>Retry</button>
  </p>`;
}

function Connecting(): VNode {
  return html`<p class="empty">Connecting …</p>`;
}

function NotFound(): VNode {
  return html`<p class="panel empty">Page not found. <a href="#/overview">Go to the Overview</a></p>`;
}
