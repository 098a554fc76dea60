/**
 * Turns runs of a workflow into inspection events. No process hosts a run as an actor, so this
 * polls what the master has stored, with the permissions of the user.
 */

import type { Clock, Timer } from '#actors/ports/actor.ts';
import type { InspectedSnapshot, InspectionEvent } from '#protocol/cluster/inspection-api.ts';
import { ignoreCodes } from '#protocol/core/errors.ts';
import type {
  RunStatus,
  RunSummary,
  RunView,
  TransitionView,
} from '#protocol/workflows/run-views.ts';
import { toStateValue } from '#protocol/workflows/state-value.ts';
import { STATELY_INSPECT_VERSION } from '#runtime/inspection/events.ts';
import type { InspectionSource, SourceHandlers } from '#runtime/inspection/listener.ts';
import type { Connection } from '#runtime/nats/client-connection.ts';

/** Without `taskId`, the newest runs of the workflow. */
export interface RunSelection {
  readonly workflow: string;
  readonly taskId?: string | undefined;
}

export const RUNS_WATCHED_MAX = 100;
const POLL_MS = 1000;

/** `stopped` would mean that the actor has been removed, and a run that an error has stopped goes on. */
const actorStatuses: Readonly<Record<RunStatus, InspectedSnapshot['status']>> = {
  active: 'active',
  held: 'active',
  stopped: 'active',
  done: 'done',
  cancelled: 'done',
};

interface Reported {
  readonly run: RunSummary;
  /** Including those that are not stored. */
  readonly transitions: number;
}

export class RunWatcher implements InspectionSource {
  private readonly call: Connection['call'];
  private readonly clock: Clock;
  private readonly selection: RunSelection;
  private readonly handlers: SourceHandlers;
  /** By task id. */
  private reported = new Map<string, Reported>();
  private isFirstPoll = true;
  private needsResync = false;
  private state: 'new' | 'polling' | 'ended' = 'new';
  private timer: Timer | undefined;
  private error: string | undefined;
  private sequence = 0;

  constructor(
    { call, clock }: { readonly call: Connection['call']; readonly clock: Clock },
    selection: RunSelection,
    handlers: SourceHandlers,
  ) {
    this.call = call;
    this.clock = clock;
    this.selection = selection;
    this.handlers = handlers;
  }

  /** The selection is fixed, and always has full detail. */
  watch(): void {
    if (this.state !== 'new') return;
    this.state = 'polling';
    void this.poll();
  }

  resync(): void {
    this.needsResync = true;
  }

  end(): void {
    this.state = 'ended';
    this.timer?.cancel();
  }

  private async poll(): Promise<void> {
    const error = await this.reportChanges().then(
      () => undefined,
      (cause: Error) => cause.message,
    );
    if (this.state === 'ended') return;
    if (error !== this.error) this.handlers.onErrorChange(error);
    this.error = error;
    this.timer = this.clock.after(POLL_MS, () => void this.poll());
  }

  private async reportChanges(): Promise<void> {
    const { workflow, taskId } = this.selection;
    const { needsResync } = this;
    this.needsResync = false;
    let definition: string | undefined;
    const describe = async () =>
      (definition ??= (await this.call('workflow.describe', { workflow })).definition);
    const listed = new Map((await this.list()).map((run) => [run.taskId, run]));
    for (const id of new Set([...listed.keys(), ...this.reported.keys()])) {
      const [now, before] = [listed.get(id), this.reported.get(id)];
      const hadEnded = before && actorStatuses[before.run.status] === 'done';
      const isSame = now && before && getVersion(now) === getVersion(before.run);
      if (now && !before && this.isFirstPoll && !taskId && actorStatuses[now.status] === 'done')
        this.reported.set(id, { run: now, transitions: 0 });
      else if (hadEnded ? needsResync && taskId : needsResync || !isSame) {
        const run = await this.call('workflow.get', { taskId: id }).catch(ignoreCodes('NO_TASK'));
        if (run) this.report(run, before && !needsResync ? undefined : await describe());
      }
      if (now === undefined) this.reported.delete(id);
    }
    this.isFirstPoll = false;
  }

  /** With the ended runs, because a short one may begin and end between two polls. */
  private async list(): Promise<RunSummary[]> {
    const { workflow, taskId } = this.selection;
    if (taskId !== undefined) return [await this.call('workflow.get', { taskId })];
    const runs: RunSummary[] = [];
    for (const status of [undefined, 'done', 'cancelled'] as const) {
      const request = { workflow, status, limit: RUNS_WATCHED_MAX };
      runs.push(...(await this.call('workflow.list', request)).runs.toReversed());
    }
    return runs;
  }

  /** With a definition, it announces the run first. */
  private report(run: RunView, definition: string | undefined): void {
    const { transitions, transitionsDropped, taskId, status, changedAtMs } = run;
    // A run is announced with its first state.
    if (run.states.length === 0 || this.state === 'ended') return;
    const before = this.reported.get(taskId);
    const count = transitionsDropped + transitions.length;
    this.reported.set(taskId, { run, transitions: count });
    const isOld = this.isFirstPoll && this.selection.taskId === undefined;
    const known = before?.transitions ?? (isOld ? count : transitionsDropped + 1);
    const from = Math.max(0, known - transitionsDropped);
    const fresh = transitions.slice(from);
    const current = (atMs: number): InspectedSnapshot => ({
      status: 'active',
      value: toStateValue(run.states),
      since: atMs,
      context: run.context,
      ...(status === 'done' && { status: 'done', output: run.output }),
    });
    // Only the latest context is stored.
    const after = (transition: TransitionView | undefined): InspectedSnapshot =>
      transition === undefined || transition === transitions.at(-1)
        ? current(transition?.atMs ?? changedAtMs)
        : { status: 'active', value: toStateValue(transition.states), since: transition.atMs };
    if (definition !== undefined) {
      const snapshot = after(transitions[Math.max(0, from - 1)]);
      const name = `${run.workflow} ${run.id ?? `(task ${run.number})`}`;
      const atMs = before || isOld ? run.nowMs : snapshot.since;
      const actor = { name, definition, snapshot, parentId: undefined };
      this.handlers.onEvent({ type: '@xstate.actor', ...this.base(run, atMs), ...actor });
    }
    for (const transition of fresh)
      this.emit(run, toEventType(transition), after(transition), transition.atMs);
    const previous = before?.run ?? { status: 'active', states: run.states };
    // Another user's run has no transitions, and a run's task ends a moment after its last one.
    const hasMoved = fresh.length === 0 && String(previous.states) !== String(run.states);
    const isNews = previous.status !== status && (status !== 'done' || (before && !fresh.length));
    if (!hasMoved && !isNews) return;
    const snapshot = { ...current(changedAtMs), status: actorStatuses[status] };
    const atMs = snapshot.status === 'done' ? changedAtMs : run.nowMs;
    this.emit(run, isNews ? `(${status})` : '(transition)', snapshot, atMs);
  }

  private emit(run: RunView, type: string, snapshot: InspectedSnapshot, atMs: number): void {
    const event = { type };
    const { onEvent } = this.handlers;
    onEvent({ type: '@xstate.event', ...this.base(run, atMs), event, sourceId: undefined });
    onEvent({ type: '@xstate.snapshot', ...this.base(run, atMs), event, snapshot });
  }

  private base({ number }: RunSummary, atMs: number) {
    const sessionId = `run.${number}`;
    return {
      sessionId,
      rootId: sessionId,
      createdAt: String(Math.floor(atMs)),
      id: `runs-${++this.sequence}`,
      _version: STATELY_INSPECT_VERSION,
      process: 'inspect',
    } satisfies Partial<InspectionEvent>;
  }
}

function getVersion({ status, changedAtMs, states }: RunSummary): string {
  return `${status} ${changedAtMs} ${states}`;
}

/** XState's own types for steps and timers contain ids, which a run does not store. */
function toEventType({ kind, name = kind }: TransitionView): string {
  return kind === 'done' || kind === 'error' ? `${kind}: ${name}` : name;
}
