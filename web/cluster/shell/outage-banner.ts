/** The banner below the top bar: what is down, since when, and what still works. */
import { computed } from '@preact/signals';
import type { VNode } from 'preact';
import type { ServerView } from '../../model/quorum-view.ts';
import { type Content, classes, html } from '../../ui/html.ts';
import { clusterNowMs, connect, connectionState } from '../api/connection.ts';
import { leaderlessSinceMs } from '../api/permissions.ts';
import { quorum, quorumError } from '../api/quorum.ts';
import { pageOutdatedSinceMs } from '../api/use-request.ts';
import { Clock, nowMs } from '../components/time.ts';
import { route } from '../navigation/route.ts';
import { formatSilentServers } from '../quorum/silent-servers.ts';

/** An ordinary election ends sooner, and needs no banner. */
const PAUSE_SHOWN_AFTER_MS = 2_000;
const STILL_WORKS = 'Running tasks and services continue, but nothing can be started or changed.';

interface Outage {
  readonly title: string;
  readonly sinceMs: number;
  readonly text: string;
  /** True if it may have begun earlier. */
  readonly mayBeOlder?: boolean;
}

const outage = computed((): Outage | undefined => {
  const connection = connectionState.value;
  if (connection.state === 'lost') {
    const text = 'No master answers this page. Running tasks and services do not need one.';
    return { title: 'Connection lost', sinceMs: connection.sinceMs, text };
  }
  if (connection.state !== 'live') return undefined;
  const view = quorum.value;
  const describe = (servers: readonly ServerView[] = []) =>
    `${formatSilentServers(servers)} ${STILL_WORKS}`;
  if (view?.pause && clusterNowMs() - view.pause.sinceMs >= PAUSE_SHOWN_AFTER_MS)
    return {
      title: view.failureTolerance < 0 ? 'No quorum' : 'No leading coord',
      ...view.pause,
      text: view.coords.length === 0 ? `No coord answers. ${STILL_WORKS}` : describe(view.coords),
    };
  const sinceMs = leaderlessSinceMs.value;
  if (sinceMs === undefined) return undefined;
  if (quorumError.value?.code === 'UNAVAILABLE') {
    const text = 'This master is not connected to NATS. Running tasks and services continue.';
    return { title: 'No contact with the cluster', sinceMs, text };
  }
  return { title: 'No leading master', sinceMs, text: describe(view?.masters) };
});

export const hasOutage = computed(() => outage.value !== undefined);

export function OutageBanner(): VNode {
  const connection = connectionState.value;
  const isLost = connection.state === 'lost';
  return html`<div class=${classes({ notice: hasOutage.value, bad: isLost })}>
    <span role="status">${outage.value && describeOutage(outage.value)}</span>
    ${
      isLost
        ? html`<${Retry} atMs=${connection.retryAtMs} /><button class="link" onClick=${connect}>Retry now</button>`
        : hasOutage.value &&
          route.value.view !== 'quorum' &&
          html`<a class="link" href="#/quorum">Details</a>`
    }
  </div>`;
}

function describeOutage({ title, sinceMs, text, mayBeOlder }: Outage): Content {
  const dataMs = pageOutdatedSinceMs.value;
  return html`<strong>${title} since <${Clock} atMs=${sinceMs} seconds />${mayBeOlder && ' or earlier'}.</strong> ${text}
    ${dataMs && html` The data in dashed frames is from <${Clock} atMs=${dataMs} seconds />.`}`;
}

function Retry({ atMs }: { atMs: number }): VNode {
  nowMs.value;
  const seconds = Math.ceil((atMs - Date.now()) / 1000);
  return html`<span>${seconds <= 1 ? 'Reconnecting …' : `Reconnecting in ${seconds} s.`}</span>`;
}
