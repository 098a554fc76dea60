/** The context in which one operation is executed. */
import type { Zxid } from '#protocol/core/ids.ts';
import type { Identity, OperationResult, TreeEvent } from '#protocol/znodes/operations.ts';
import type { Steps } from '../model/steps.ts';
import type { Session } from '../sessions/sessions.ts';
import type { Tree } from '../store/tree.ts';

export interface Context {
  readonly tree: Tree;
  readonly zxid: Zxid;
  readonly wallMs: number;
  readonly session: Session;
  readonly identities: readonly Identity[];
  /**
   * Whether a client needs the result. If not, a successful operation may return `OMITTED_RESULT`.
   */
  readonly needsResult: boolean;
  /** The write came in parts, so only their total size limits it. */
  readonly isLarge: boolean;
  /** Events so far. Appended in place, because closing a session may delete many ephemerals. */
  events: TreeEvent[];
  /** The rest of the last write, which its caller must run before anything else. */
  unfinished: Steps | undefined;
}

/** Records an event of a node, and optionally one of its parent. */
export function emitEvents(
  context: Pick<Context, 'events'>,
  event: TreeEvent,
  parentEvent?: TreeEvent,
): void {
  const events = parentEvent === undefined ? [event] : [event, parentEvent];
  if (context.events === NO_EVENTS) context.events = events;
  else context.events.push(...events);
}

/** Shared, frozen placeholder that `emitEvents` replaces with the first event. */
export const NO_EVENTS: TreeEvent[] = Object.freeze([]) as unknown as TreeEvent[];
/** Success without details. It saves building a Stat on the members that do not own the session. */
export const OMITTED_RESULT: OperationResult = Object.freeze({ kind: 'checked' });
