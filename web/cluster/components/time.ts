/**
 * Time components: a duration for what is in progress, a time of day for what has ended. Hovering
 * shows the full timestamp.
 */

import { signal } from '@preact/signals';
import type { VNode } from 'preact';
import { formatDuration } from '../../../protocol/core/format.ts';
import { formatLocalOffset, isLocalTimeRepeated } from '../../../protocol/core/time-zones.ts';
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
const fullFormat = format({ dateStyle: 'full', timeStyle: 'medium' });
const minuteFormat = format({ timeStyle: 'short' });
const secondFormat = format({ timeStyle: 'medium' });
const day = format({ day: 'numeric', month: 'short' });

const formatFull = (atMs: number) => `${fullFormat.format(atMs)} ${formatLocalOffset(atMs)}`;

export function Since({ atMs }: { atMs: number }): VNode {
  const seconds = Math.floor((nowMs.value - atMs) / 1000);
  return html`<time title=${`Since ${formatFull(atMs)}`}>${formatDuration(seconds * 1000)}</time>`;
}

interface ClockProps {
  readonly atMs: number;
  readonly seconds?: boolean;
  /** Adds the browser's offset, for a time that stands beside the name of a zone. */
  readonly offset?: boolean;
}

export function Clock({ atMs, seconds, offset }: ClockProps): VNode {
  return html`<time title=${formatFull(atMs)}>${formatTime(atMs, seconds, offset)}</time>`;
}

/** Formats a time as `14:31`, preceded by the date unless that is today. */
export function formatTime(atMs: number, withSeconds = false, withOffset = false): string {
  const clock = (withSeconds ? secondFormat : minuteFormat).format(atMs);
  const time =
    withOffset || isLocalTimeRepeated(atMs) ? `${clock} ${formatLocalOffset(atMs)}` : clock;
  const isToday = new Date(atMs).toDateString() === new Date(clusterNowMs()).toDateString();
  return isToday ? time : `${day.format(atMs)} ${time}`;
}
