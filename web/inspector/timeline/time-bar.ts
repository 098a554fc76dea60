/** The time bar: event density over time, the displayed moment, and playback controls. */
import { signal } from '@preact/signals';
import type { VNode } from 'preact';
import { useRef } from 'preact/hooks';
import * as store from '../../live/store.ts';
import { formatClockTime } from '../../model/format.ts';
import { countPerBucket, getTicks, shiftRangeTo, type TimeRange } from '../../model/timeline.ts';
import { classes, html } from '../../ui/html.ts';
import { Icon } from '../../ui/icons.ts';
import { useSize } from '../chart/viewport.ts';

const windows = [
  { label: '1 m', lengthMs: 60_000 },
  { label: '10 m', lengthMs: 600_000 },
  { label: 'All', lengthMs: Number.POSITIVE_INFINITY },
] as const;
const selectedWindow = signal<number>(windows[0].lengthMs);
/** The strip is frozen while the past is displayed. */
let frozenRange: TimeRange | undefined;

function getShownRange(): TimeRange {
  const first = store.history.steps[0]?.at ?? store.getServerNow();
  const moment = store.moment.value;
  const getLiveRange = (): TimeRange => {
    const endAt = store.getServerNow();
    const lengthMs = Math.min(selectedWindow.value, Math.max(10_000, endAt - first));
    return { startAt: endAt - lengthMs, endAt };
  };
  if (moment === undefined) {
    frozenRange = undefined;
    return getLiveRange();
  }
  frozenRange = shiftRangeTo(frozenRange ?? getLiveRange(), moment.at);
  return frozenRange;
}

export function TimeBar(): VNode {
  const moment = store.moment.value;
  const isLive = moment === undefined;
  return html`
    <footer class="time" aria-label="Time">
      <div class="time-buttons">
        <button class="icon-button" title="Step back (←)" aria-label="One event back" onClick=${() => store.stepBy(-1)}>
          <${Icon} name="back" />
        </button>
        <button
          class="icon-button"
          title=${isLive ? 'Pause (Space)' : 'Resume (Space)'}
          aria-label=${isLive ? 'Pause' : 'Resume'}
          onClick=${store.togglePause}
        >
          <${Icon} name=${isLive ? 'pause' : 'play'} />
        </button>
        <button class="icon-button" title="Step forward (→)" aria-label="One event forward" disabled=${isLive} onClick=${() => store.stepBy(1)}>
          <${Icon} name="forward" />
        </button>
      </div>
      <${ShownTime} />
      <${Strip} />
      <div class="segments" role="group" aria-label="Time range">
        ${windows.map(
          ({ label, lengthMs }) => html`<button
            key=${label}
            class=${classes({ segment: true, 'is-selected': selectedWindow.value === lengthMs })}
            aria-pressed=${selectedWindow.value === lengthMs}
            onClick=${() => {
              selectedWindow.value = lengthMs;
              frozenRange = undefined;
            }}
          >
            ${label}
          </button>`,
        )}
      </div>
      <button class=${classes({ live: true, 'is-live': isLive, 'is-connected': store.connection.value.state === 'open' })} aria-pressed=${isLive} title="Go live (l)" onClick=${store.goLive}>
        <i></i>Live
      </button>
    </footer>
  `;
}

function ShownTime(): VNode {
  store.second.value;
  const moment = store.moment.value;
  const text =
    moment === undefined
      ? formatClockTime(store.getServerNow()).slice(0, 8)
      : formatClockTime(moment.at);
  return html`<time class=${classes({ 'time-shown': true, 'is-past': moment !== undefined })}>${text}</time>`;
}

const stripHeight = 40;
const barWidth = 4;

function Strip(): VNode {
  const container = useRef<HTMLDivElement>(null);
  const size = useSize(container);
  // Reading these signals makes the strip render again for new steps, and every second.
  store.listVersion.value;
  store.second.value;
  const moment = store.moment.value;
  const range = getShownRange();
  const toX = (at: number) =>
    ((at - range.startAt) / (range.endAt - range.startAt)) * (size?.width ?? 0);
  const goToPointer = (event: PointerEvent) => {
    const { left, width } = container.current!.getBoundingClientRect();
    const share = Math.min(1, Math.max(0, (event.clientX - left) / width));
    store.selected.value = undefined;
    store.goToTime(range.startAt + share * (range.endAt - range.startAt));
  };
  const shownAt = moment?.at ?? range.endAt;
  return html`
    <div
      ref=${container}
      class="strip"
      role="slider"
      tabindex="0"
      aria-label="Displayed time"
      aria-valuemin=${Math.round(range.startAt)}
      aria-valuemax=${Math.round(range.endAt)}
      aria-valuenow=${Math.round(shownAt)}
      aria-valuetext=${moment === undefined ? 'live' : formatClockTime(moment.at)}
      onPointerDown=${(event: PointerEvent) => {
        container.current!.setPointerCapture(event.pointerId);
        goToPointer(event);
      }}
      onPointerMove=${(event: PointerEvent) => {
        if (container.current!.hasPointerCapture(event.pointerId)) goToPointer(event);
      }}
    >
      ${
        size !== undefined &&
        html`<svg width=${size.width} height=${stripHeight} aria-hidden="true">
          ${getTicks(range, Math.max(2, size.width / 110)).map(
            (
              at,
            ) => html`<g key=${at} class="strip-tick" transform=${`translate(${Math.round(toX(at)) + 0.5} 0)`}>
              <path d=${`M0 0V${stripHeight}`} /><text x="4" y="10">${formatTick(at, range)}</text>
            </g>`,
          )}
          <path class="strip-bars" d=${buildBarsPath(range, size.width)} />
          <path class="strip-open" d=${buildStepTicksPath(toX, range)} />
          ${
            moment !== undefined &&
            html`<rect class="strip-future" x=${toX(shownAt)} width=${Math.max(0, size.width - toX(shownAt))} height=${stripHeight} />
            <path class="strip-cursor" d=${`M${toX(shownAt)} 0V${stripHeight}`} />
            <circle class="strip-knob" cx=${toX(shownAt)} cy="4" r="4" />`
          }
        </svg>`
      }
    </div>
  `;
}

/** Bar heights are logarithmic, so that one event is visible next to a thousand. */
function buildBarsPath(range: TimeRange, width: number): string {
  const buckets = Math.max(1, Math.floor(width / barWidth));
  const counts = countPerBucket(store.history.steps, range, buckets);
  const top = Math.log1p(Math.max(8, ...counts));
  return counts
    .map((count, bucket) => {
      const height = Math.round((Math.log1p(count) / top) * 22);
      return count === 0
        ? ''
        : `M${bucket * barWidth + 1.5} ${stripHeight}v${-Math.max(2, height)}`;
    })
    .join('');
}

/** Draws a tick at each pixel column where an open chart had a step. */
function buildStepTicksPath(toX: (at: number) => number, range: TimeRange): string {
  const columns = new Set<number>();
  const steps = store.getOpenSteps();
  for (let index = steps.length - 1; index >= 0; index -= 1) {
    const { at } = steps[index]!;
    if (at < range.startAt) break;
    if (at <= range.endAt) columns.add(Math.round(toX(at)));
  }
  return [...columns].map((x) => `M${x} ${stripHeight}v-10`).join('');
}

function formatTick(at: number, range: TimeRange): string {
  const text = formatClockTime(at);
  return range.endAt - range.startAt < 10_000 ? text.slice(3) : text.slice(0, 8);
}
