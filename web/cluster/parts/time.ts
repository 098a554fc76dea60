/** How long for what goes on, the clock for what is over; the exact time with its zone on hover. */
import { signal } from '@preact/signals';
import type { VNode } from 'preact';
import { html } from '../../view/html.ts';
import { clusterNowMs } from '../link/link.ts';
import { duration } from './words.ts';

/** By the cluster's clock, once a second. */
export const nowMs = signal(Date.now());

export function startClock(): void {
  setInterval(() => {
    if (!document.hidden) nowMs.value = clusterNowMs();
  }, 1000);
}

const format = (options: Intl.DateTimeFormatOptions) => new Intl.DateTimeFormat('en-GB', options);
const exactly = format({ dateStyle: 'full', timeStyle: 'long' });
const toTheMinute = format({ timeStyle: 'short' });
const toTheSecond = format({ timeStyle: 'medium' });
const day = format({ day: 'numeric', month: 'short' });

export function Since({ atMs }: { atMs: number }): VNode {
  const seconds = Math.floor((nowMs.value - atMs) / 1000);
  return html`<time title=${`Since ${exactly.format(atMs)}`}>${duration(seconds * 1000)}</time>`;
}

export function Clock({ atMs, seconds }: { atMs: number; seconds?: boolean }): VNode {
  return html`<time title=${exactly.format(atMs)}>${clock(atMs, seconds)}</time>`;
}

/** `14:31`, and the day before it unless that is today. */
export function clock(atMs: number, withSeconds = false): string {
  const time = (withSeconds ? toTheSecond : toTheMinute).format(atMs);
  const isToday = new Date(atMs).toDateString() === new Date(clusterNowMs()).toDateString();
  return isToday ? time : `${day.format(atMs)} ${time}`;
}
