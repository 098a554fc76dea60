/**
 * Formats inspection events as lines: `12:03:04.123 master.master-1 ELECTED contending →
 * elected.recovering`.
 */

import type { InspectedEvent, InspectionEvent } from '#protocol/cluster/inspection-api.ts';
import { statePath } from '#protocol/cluster/state-path.ts';
import { formatDuration, shorten } from '#protocol/core/format.ts';
import { PROCESS_SILENT } from '#runtime/inspection/listener.ts';
import { applyStyle, sanitize } from '../format/sanitize.ts';
import { formatLocalClock } from '../format/times.ts';

const PAYLOAD_MAX = 200;

/** Remembers each actor's state, in order to show the source state of a transition. */
export class InspectionFormatter {
  private readonly states = new Map<string, string>();
  private readonly coloured: boolean;

  constructor(coloured: boolean) {
    this.coloured = coloured;
  }

  /** Returns undefined if the event adds nothing to other lines. */
  line(event: InspectionEvent): string | undefined {
    if (event.type === '@xstate.event') return undefined;
    const { sessionId, snapshot } = event;
    const before = this.states.get(sessionId);
    const state = sanitize(statePath(snapshot.value));
    const isOver = snapshot.status !== 'active';
    if (isOver) this.states.delete(sessionId);
    else this.states.set(sessionId, state);
    if (event.type === '@xstate.actor') {
      if (event.dropped !== undefined)
        return this.format(
          event,
          'is',
          `${this.state(state)}  (${event.dropped} events were lost before)`,
        );
      // Skip repeated announcements, and actors that ended before the inspection began. A run that
      // has ended is announced only if it was asked for.
      if ((isOver && !sessionId.startsWith('run.')) || before === state) return undefined;
      const lasted = Number(event.createdAt) - snapshot.since;
      const since = lasted < 1000 ? '' : `  for ${formatDuration(lasted)}`;
      return this.format(event, 'is', `${this.state(state)}${since}`);
    }
    const path =
      before === undefined || before === state
        ? this.state(state)
        : `${before} → ${this.state(state)}`;
    return this.format(
      event,
      formatEventType(event.event, event.delay),
      path + formatPayload(event.event),
    );
  }

  private format(event: InspectionEvent, label: string, rest: string): string {
    const time = formatLocalClock(Number(event.createdAt));
    return [time, sanitize(event.sessionId), sanitize(label), rest].join('  ');
  }

  private state(name: string): string {
    return this.coloured ? applyStyle('bold', name) : name;
  }
}

function formatEventType(event: InspectedEvent, delay: string | undefined): string {
  if (delay !== undefined) return `after ${delay}`;
  if (event.type === PROCESS_SILENT) return 'process gone';
  return event.type === 'xstate.stop' ? 'gone' : event.type;
}

function formatPayload(event: InspectedEvent): string {
  const { type, ...payload } = event;
  if (Object.keys(payload).length === 0) return '';
  const text = sanitize(JSON.stringify(payload));
  return `  ${shorten(text, PAYLOAD_MAX)}`;
}
