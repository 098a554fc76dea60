/** The whole of the page, and what it shows while there is nothing to show. */
import type { VNode } from 'preact';
import { around } from '../live/around.ts';
import * as store from '../store.ts';
import { ActorSidebar } from './actor-sidebar.ts';
import { ChartPanels } from './chart/chart-panels.ts';
import { Header } from './header.ts';
import { Help } from './help.ts';
import { html } from './html.ts';
import { Notices } from './notices.ts';
import { EventLog } from './timeline/event-log.ts';
import { TimeBar } from './timeline/time-bar.ts';

export function App(): VNode {
  const open = store.open.value;
  return html`
    <div class="page">
      ${around === undefined && html`<${Header} />`}
      <${Notices} />
      <div class="page-middle">
        <${ActorSidebar} />
        <main class="page-charts"><${ChartPanels} sessionIds=${open} /></main>
        ${open.length > 0 && html`<${EventLog} />`}
      </div>
      <${TimeBar} />
      ${store.helpShown.value && html`<${Help} />`}
    </div>
  `;
}
