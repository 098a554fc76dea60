/**
 * Statechart inspection (public API). A request on `mz.inspect.start` takes a lease. While it
 * lasts, the events of the selected actors are published on `mz.inspect.<kind>.<id>`.
 *
 * Events are JSON in the format of `@statelyai/inspect` (`StatelyInspectionEvent`), with the
 * additional fields defined here. A test checks that the two stay compatible.
 */
import { z } from 'zod';

export const actorKinds = [
  'coordinator',
  'quiescence',
  'master',
  'retention',
  'receiver',
  'agent',
  'agent-status',
  'framework',
  'launch',
  'task',
  'service',
  'deployment',
  'instance',
  'move',
  'attempt',
  'health',
  'executor',
  'delivery',
  'session',
  'contender',
  'host',
  'child',
] as const;
export type ActorKind = (typeof actorKinds)[number];

/**
 * `full`: the definition and context first, then every event with its payload and every snapshot.
 * `list`: no definitions, payloads or contexts; each change reports only state, status and entry
 * time.
 */
export const inspectionDetails = ['list', 'full'] as const;
export type InspectionDetail = (typeof inspectionDetails)[number];

/** Longer than any id of an actor. */
const ID_MAX = 512;

export const inspectStart = z
  .strictObject({
    /** Default: all kinds. */
    kind: z.enum(actorKinds).optional(),
    /** One actor of that kind. It need not exist yet. */
    id: z.string().min(1).max(ID_MAX).optional(),
    detail: z.enum(inspectionDetails).default('full'),
    /**
     * An id chosen by the subscriber. Repeating it renews the lease without resending the initial
     * snapshots; a request without one always resends them.
     */
    lease: z
      .string()
      .regex(/^[A-Za-z0-9_-]{1,64}$/, 'letters, digits, "_" and "-", at most 64')
      .optional(),
  })
  .refine((request) => request.id === undefined || request.kind !== undefined, {
    message: '"id" requires "kind", for example {"kind":"master","id":"master-1"}',
  });
export type InspectStart = z.output<typeof inspectStart>;
export type InspectStartInput = z.input<typeof inspectStart>;

/** The target of an inspection: `master` selects a kind, `master.master-1` one actor. */
export interface InspectionTarget {
  readonly kind: ActorKind;
  readonly id?: string | undefined;
}
export function parseInspectionTarget(text: string): InspectionTarget | undefined {
  const dot = text.indexOf('.');
  const kind = actorKinds.find((each) => each === (dot < 0 ? text : text.slice(0, dot)));
  const id = dot < 0 ? undefined : text.slice(dot + 1);
  if (kind === undefined || id === '' || (id !== undefined && id.length > ID_MAX)) return undefined;
  return { kind, id };
}

export interface InspectedSnapshot {
  /** `done`: reached a final state; `stopped`: was removed. */
  readonly status: 'active' | 'done' | 'error' | 'stopped';
  /** A state name, or a map from parent states to their child states. */
  readonly value: unknown;
  readonly context?: unknown;
  readonly tags?: readonly string[];
  readonly output?: unknown;
  /** Extension: the wall-clock time in milliseconds at which the state was entered. */
  readonly since: number;
}

interface InspectionEventBase {
  /** `<kind>.<id>`. */
  readonly sessionId: string;
  readonly rootId: string;
  /** Milliseconds since 1970, in decimal digits. */
  readonly createdAt: string;
  /**
   * `<runId>-<number>`: unique, and increasing within one run of the process. See `parseEventRun`.
   */
  readonly id: string;
  /** The version of `@statelyai/inspect`. */
  readonly _version: string;
  // The remaining fields are extensions.
  readonly process: string;
  /** Values were omitted because the event would not fit into a message. */
  readonly cut?: true;
}

export interface ActorEvent extends InspectionEventBase {
  readonly type: '@xstate.actor';
  /** For display: the id, or the number and name of a task. */
  readonly name: string;
  readonly snapshot: InspectedSnapshot;
  /** The statechart's configuration as JSON text. Only with the detail `full`. */
  readonly definition: string | undefined;
  readonly parentId: string | undefined;
  /**
   * The number of earlier events that this process dropped because it could not publish them fast
   * enough.
   */
  readonly dropped?: number;
}

export interface EventEvent extends InspectionEventBase {
  readonly type: '@xstate.event';
  readonly event: InspectedEvent;
  readonly sourceId: string | undefined;
  /** The name of the delay, if the event comes from a delayed transition. */
  readonly delay?: string;
}

export interface SnapshotEvent extends InspectionEventBase {
  readonly type: '@xstate.snapshot';
  /** Only its type with the detail `list`. */
  readonly event: InspectedEvent;
  readonly snapshot: InspectedSnapshot;
  readonly delay?: string;
}

export interface InspectedEvent {
  readonly type: string;
  readonly [field: string]: unknown;
}

export type InspectionEvent = ActorEvent | EventEvent | SnapshotEvent;

const chartEvent = z.looseObject({ type: z.string() });
const common = {
  sessionId: z.string(),
  process: z.string(),
  id: z.string(),
  createdAt: z.string().regex(/^\d{1,15}$/, 'milliseconds since 1970'),
};
const snapshot = z.looseObject({
  status: z.enum(['active', 'done', 'error', 'stopped']),
  value: z.union([z.string(), z.record(z.string(), z.unknown())]),
  since: z.number(),
});
/** Validates the fields that a subscriber relies on. Other fields pass through unchanged. */
export const inspectionEventSchema = z.discriminatedUnion('type', [
  z.looseObject({ type: z.literal('@xstate.actor'), ...common, snapshot }),
  z.looseObject({ type: z.literal('@xstate.event'), ...common, event: chartEvent }),
  z.looseObject({ type: z.literal('@xstate.snapshot'), ...common, event: chartEvent, snapshot }),
]);

/** Returns the run id of the publishing process, or undefined if the event id has none. */
export function parseEventRun({ id }: Pick<InspectionEvent, 'id'>): string | undefined {
  const end = id.lastIndexOf('-');
  return end < 0 ? undefined : id.slice(0, end);
}
