/** The root component of the inspector. */
import type { VNode } from 'preact';
import { embedder } from '../live/embedder.ts';
import * as store from '../live/store.ts';
import { html } from '../ui/html.ts';
import { ActorSidebar } from './actor-sidebar.ts';
import { ChartPanels } from './chart/chart-panels.ts';
import { Header } from './header.ts';
import { Help } from './help.ts';
import { Notices } from './notices.ts';
import { EventLog } from './timeline/event-log.ts';
import { TimeBar } from './timeline/time-bar.ts';

export function App(): VNode {
  const open = store.open.value;
  return html`
    <div class="page">
      ${embedder === undefined && html`<${Header} />`}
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
