/**
 * Builds the events of `@statelyai/inspect` (see protocol/cluster/inspection-api.ts), and encodes
 * them as JSON that fits into a NATS message.
 */

import type { AnyMachineSnapshot, AnyStateMachine, EventObject } from 'xstate';
import type { InspectedActor } from '#actors/ports/inspection.ts';
import { serializeDefinition } from '#actors/shared/machine-definition.ts';
import type {
  ActorEvent,
  EventEvent,
  InspectedEvent,
  InspectedSnapshot,
  InspectionDetail,
  InspectionEvent,
  SnapshotEvent,
} from '#protocol/cluster/inspection-api.ts';
import { limits } from '#protocol/core/limits.ts';
import { toReadableJson } from './readable.ts';

/** The version of `@statelyai/inspect` whose event format this module produces. */
export const STATELY_INSPECT_VERSION = '0.7.3';

/** The state of an actor at one point in time. */
export interface ActorCapture {
  readonly kind: string;
  readonly id: string;
  readonly label?: string | undefined;
  readonly machine: AnyStateMachine;
  readonly snapshot: AnyMachineSnapshot;
  readonly sinceMs: number;
  readonly atMs: number;
}

export function captureActor(actor: InspectedActor, atMs: number): ActorCapture {
  const { kind, id, label, machine } = actor;
  return { kind, id, label, machine, snapshot: actor.snapshot(), sinceMs: actor.sinceMs(), atMs };
}

export class EventBuilder {
  private readonly process: string;
  private readonly runId: string;
  private sequence = 0;

  /** `runId` distinguishes this run of the process from earlier ones. */
  constructor(process: string, runId: string) {
    this.process = process;
    this.runId = runId;
  }

  actor(capture: ActorCapture, detail: InspectionDetail, dropped = 0): ActorEvent {
    return {
      type: '@xstate.actor',
      name: capture.label ?? capture.id,
      ...this.base(capture),
      parentId: undefined,
      definition: detail === 'full' ? serializeDefinition(capture.machine) : undefined,
      snapshot: toInspectedSnapshot(capture, detail),
      ...(dropped > 0 && { dropped }),
    };
  }

  /** Sent only in `full` detail, before the snapshot that results from the event. */
  event(capture: ActorCapture, event: EventObject): EventEvent {
    return {
      type: '@xstate.event',
      ...this.base(capture),
      sourceId: undefined,
      event: toReadableJson(event) as InspectedEvent,
      ...parseDelay(event),
    };
  }

  snapshot(capture: ActorCapture, event: EventObject, detail: InspectionDetail): SnapshotEvent {
    return {
      type: '@xstate.snapshot',
      ...this.base(capture),
      event: detail === 'full' ? (toReadableJson(event) as InspectedEvent) : { type: event.type },
      snapshot: toInspectedSnapshot(capture, detail),
      ...parseDelay(event),
    };
  }

  /** The actor was removed, whether or not its chart reached a final state. */
  removed(capture: ActorCapture): SnapshotEvent {
    const { value } = capture.snapshot;
    return {
      type: '@xstate.snapshot',
      ...this.base(capture),
      event: { type: 'xstate.stop' },
      snapshot: { status: 'stopped', value, since: capture.atMs },
    };
  }

  private base({ kind, id, atMs }: ActorCapture) {
    const sessionId = `${kind}.${id}`;
    this.sequence += 1;
    return {
      sessionId,
      rootId: sessionId,
      createdAt: String(atMs),
      id: `${this.runId}-${this.sequence}`,
      _version: STATELY_INSPECT_VERSION,
      process: this.process,
    };
  }
}

/**
 * Encodes at most `bytesMax` bytes. An oversized event loses its context, output and payload first,
 * and then its definition.
 */
export function encodeEvent(event: InspectionEvent, bytesMax: number): Uint8Array {
  const limit = Math.min(bytesMax, limits.inspectEventBytes);
  const bytes = Buffer.from(JSON.stringify(event));
  if (bytes.length <= limit) return bytes;
  const small = Buffer.from(JSON.stringify(truncateEvent(event)));
  if (small.length <= limit) return small;
  return Buffer.from(JSON.stringify({ ...truncateEvent(event), definition: undefined }));
}

function truncateEvent(event: InspectionEvent): InspectionEvent {
  const placeholder = '(cut: larger than a message)';
  return {
    ...event,
    cut: true,
    ...('snapshot' in event && {
      snapshot: {
        status: event.snapshot.status,
        value: event.snapshot.value,
        since: event.snapshot.since,
        context: placeholder,
      },
    }),
    ...('event' in event && { event: { type: event.event.type, payload: placeholder } }),
  } as InspectionEvent;
}

function toInspectedSnapshot(
  { snapshot, sinceMs }: ActorCapture,
  detail: InspectionDetail,
): InspectedSnapshot {
  const { status, value } = snapshot;
  const since = sinceMs;
  if (detail === 'list') return { status, value, since };
  return {
    status,
    value,
    since,
    context: toReadableJson(snapshot.context),
    tags: [...snapshot.tags],
    ...(snapshot.output !== undefined && { output: toReadableJson(snapshot.output) }),
  };
}

/** XState names the event of a delayed transition `xstate.after.<delay>.<state id>`. */
function parseDelay(event: EventObject): { delay: string } | undefined {
  const match = /^xstate\.after\.([^.]+)\./.exec(event.type);
  return match === null ? undefined : { delay: match[1]! };
}
