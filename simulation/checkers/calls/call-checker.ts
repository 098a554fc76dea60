/** Checks the promises about calls (docs/guarantees.md) at each commit, reply and start. */
import { isDeepStrictEqual } from 'node:util';
import type { TaskSummary } from '#protocol/tasks/task-completion.ts';
import { normalizeDependencies } from '#protocol/tasks/task-request.ts';
import { isFinal, type TaskState } from '#protocol/tasks/task-states.ts';
import { toWallMs } from '../../core/clock.ts';
import type { CheckerName } from '../../core/violations.ts';
import { drawClockError } from '../../nodes/node.ts';
import type { CallStart } from '../../nodes/worker.ts';
import type { CallRecords, SubmittedCall } from '../../records/call-records.ts';
import type { World } from '../../world/world.ts';
import { validateRun } from './runs.ts';
import {
  formatPlace,
  SegmentChecker,
  type StoredCall,
  type StoredCallListener,
} from './segment-checker.ts';
import { formatStart, type LedgerEntry, StartLedger } from './start-ledger.ts';

/** A second, less the drift of a clock and the rounding of two times. */
const WINDOW_MS = 997;

export class CallChecker implements StoredCallListener {
  readonly log: SegmentChecker;
  /** The committed state of each command. */
  readonly commandStates = new Map<string, TaskState>();
  private readonly world: World;
  private readonly records: CallRecords;
  private readonly ledger: StartLedger;
  private readonly byId = new Map<string, StoredCall>();
  /** Without the calls that the cluster has held as possible repeats. */
  private readonly byLabel = new Map<string, StoredCall>();
  /** By key of a throttle: the times of its attempts, by the leader's clock and in virtual time. */
  private readonly assignments = new Map<string, { wallMs: number; atMs: number }[]>();
  private readonly usedPlaces = new Set<string>();
  /** Its writes fence those of the earlier ones. */
  private leader = '';

  constructor(world: World, records: CallRecords) {
    this.world = world;
    this.records = records;
    this.log = new SegmentChecker(world, this);
    this.ledger = new StartLedger(world, records);
    world.events.listen((node, event) => {
      if (event === 'log tasks recovered') this.leader = node;
    });
  }

  onCreated(call: StoredCall): void {
    const { label } = call.input;
    const other = this.byId.get(call.id) ?? this.byLabel.get(label);
    this.byId.set(call.id, call);
    if (call.node.holdCause === 'repeat') return;
    this.byLabel.set(label, call);
    if (other !== undefined && !this.records.duplicated.has(label))
      this.report('task-created-once', call, `repeats ${other.id}`);
    if (call.request.retry.attempts !== this.records.submitted.get(label)?.attempts)
      this.report('task-retries', call, `has ${call.request.retry.attempts} attempts`);
  }

  onAssigned(call: StoredCall): void {
    const place = formatPlace(call.node.attempt!.worker, call.node.attempt!.sequence);
    // The worker would ignore it, and the call would wait for ever.
    if (this.usedPlaces.has(place))
      this.report('task-start-allowed', call, `gets ${place}, in which another has started`);
    const { key, perSecond } = call.request.throttle ?? {};
    if (perSecond === undefined) return;
    const wallMs = call.node.attempt!.stagedAtMs;
    const { nowMs } = this.world;
    const atMs = nowMs + wallMs - toWallMs(nowMs, drawClockError(this.world, this.leader));
    const earlier = this.assignments.getOrInsertComputed(key!, () => []);
    // A new leader can only compare the recorded times with its own clock.
    const recent = earlier.filter(
      (one) => Math.abs(wallMs - one.wallMs) < WINDOW_MS && Math.abs(atMs - one.atMs) < WINDOW_MS,
    );
    earlier.push({ wallMs, atMs });
    if (recent.length >= perSecond)
      this.report('throttle-holds', call, `exceeds the ${perSecond} a second of ${key}`);
  }

  onStart(start: CallStart): void {
    const call = this.log.calls.get(start.assignment.number);
    this.usedPlaces.add(formatPlace(start.process.sandbox, start.assignment.sequence));
    this.ledger.onStart(start, call);
    if (call === undefined) return;
    for (const { taskId } of normalizeDependencies(call.request))
      if (this.getState(taskId) !== 'TASK_FINISHED')
        this.report('task-start-allowed', call, `starts before ${taskId} has finished`);
  }

  onEnded(call: StoredCall): void {
    const { state, attempts, message } = call.node;
    if (call.node.run !== undefined) return;
    const last = this.ledger.list(call).find(({ number }) => number === attempts);
    if (!this.isEndTrue(call, last)) {
      const starts = this.ledger.list(call).map(formatStart).join(', ');
      this.report('task-result-true', call, `ends as ${state} (${message}); its starts: ${starts}`);
    }
  }

  /** Call at the end of the run, when the senders of events have all their replies. */
  checkRuns(): void {
    for (const call of this.byId.values()) {
      if (call.node.run === undefined || call.endedMs === undefined) continue;
      for (const text of validateRun(call, this.records, (label) => this.byLabel.get(label)))
        this.report('workflow-true', call, text);
    }
  }

  onAcknowledged({ label }: SubmittedCall, taskId: string): void {
    if (this.byId.get(taskId)?.input.label !== label)
      this.world.violations.report('task-reply-true', `${taskId} is not the stored call ${label}`);
  }

  onSummary({ taskId, state, result }: TaskSummary, sentMs: number): void {
    const call = this.byId.get(taskId)!;
    const { node, endedMs = Infinity } = call;
    const isTrue = isFinal(state)
      ? state === node.state && isDeepStrictEqual(result, node.attempt?.result)
      : endedMs >= sentMs;
    if (!isTrue) this.report('task-reply-true', call, `is shown as ${state}, with ${result}`);
  }

  getState(taskId: string): TaskState | undefined {
    return this.byId.get(taskId)?.node.state ?? this.commandStates.get(taskId);
  }

  /** `last` is the start of its last attempt, if that has had one. */
  private isEndTrue(call: StoredCall, last: LedgerEntry | undefined): boolean {
    const { node, request, id } = call;
    const { killed, requeued, counterparts } = this.records;
    const isDisturbed = killed.has(id) || requeued.has(id);
    const ending = last?.abortCause === undefined ? last?.ending : undefined;
    switch (node.state) {
      case 'TASK_FINISHED':
        return (
          ending?.outcome === 'finished' && ending.result === JSON.stringify(node.attempt!.result)
        );
      case 'TASK_FAILED': {
        const { name, message } = node.attempt!.error!;
        const hasThrown = ending?.outcome === 'failed' && ending.error?.message === message;
        const hasCause =
          hasThrown ||
          (name === 'TimeoutError' && last?.abortCause !== undefined) ||
          (name === 'WorkerDiedError' && last?.process.end !== undefined);
        const used = this.ledger.countUsedAttempts(this.ledger.list(call));
        // Without requeues, an attempt that is lost before its start counts too.
        const isExhausted = used >= request.retry.attempts || request.requeue === false;
        return hasCause && (isExhausted || isDisturbed || (hasThrown && ending.isPermanent!));
      }
      case 'TASK_ERROR':
        return normalizeDependencies(request).some(({ taskId }) => {
          const state = this.getState(taskId);
          // The end of a dependency may be in the next multi.
          return state !== 'TASK_FINISHED';
        });
      default:
        // A workflow kills the step of a state that it leaves.
        return isDisturbed || request.requeue === false || counterparts.has(call.input.label);
    }
  }

  private report(checker: CheckerName, { id }: StoredCall, text: string): void {
    this.world.violations.report(checker, `call ${id} ${text}`);
  }
}
