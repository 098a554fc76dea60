/**
 * Time components: a duration for what is in progress, a time of day for what has ended. Hovering
 * shows the full timestamp.
 */

import { signal } from '@preact/signals';
import type { VNode } from 'preact';
import { formatDuration } from '../../../protocol/core/format.ts';
import { html } from '../../ui/html.ts';
import { clusterNowMs } from '../api/connection.ts';

/** The cluster's time, updated once a second. */
export const nowMs = signal(Date.now());

export function startClock(): void {
  setInterval(() => {
    if (!document.hidden) nowMs.value = clusterNowMs();
  }, 1000);
}

const format = (options: Intl.DateTimeFormatOptions) => new Intl.DateTimeFormat('en-GB', options);
const fullFormat = format({ dateStyle: 'full', timeStyle: 'long' });
const minuteFormat = format({ timeStyle: 'short' });
const secondFormat = format({ timeStyle: 'medium' });
const day = format({ day: 'numeric', month: 'short' });

export function Since({ atMs }: { atMs: number }): VNode {
  const seconds = Math.floor((nowMs.value - atMs) / 1000);
  return html`<time title=${`Since ${fullFormat.format(atMs)}`}>${formatDuration(seconds * 1000)}</time>`;
}

export function Clock({ atMs, seconds }: { atMs: number; seconds?: boolean }): VNode {
  return html`<time title=${fullFormat.format(atMs)}>${formatTime(atMs, seconds)}</time>`;
}

/** Formats a time as `14:31`, preceded by the date unless that is today. */
export function formatTime(atMs: number, withSeconds = false): string {
  const time = (withSeconds ? secondFormat : minuteFormat).format(atMs);
  const isToday = new Date(atMs).toDateString() === new Date(clusterNowMs()).toDateString();
  return isToday ? time : `${day.format(atMs)} ${time}`;
}
