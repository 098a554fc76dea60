/**
 * The ledger of the functions that the workers have really started. As for commands
 * (../tasks/run-ledger.ts), the master's records excuse a start only with an interruption that a
 * worker's process or a user's request confirms.
 */
import type { CheckerName } from '../../core/violations.ts';
import type { CallStart } from '../../nodes/worker.ts';
import type { CallRecords } from '../../records/call-records.ts';
import type { World } from '../../world/world.ts';
import { formatPlace, type StoredCall } from './segment-checker.ts';

export interface LedgerEntry extends CallStart {
  readonly call: StoredCall;
  /** Counts all attempts of the call, from 1. */
  readonly number: number;
}

export class StartLedger {
  private readonly world: World;
  private readonly records: CallRecords;
  /** In the order of the attempts. */
  private readonly byCall = new Map<StoredCall, LedgerEntry[]>();
  private running: LedgerEntry[] = [];

  constructor(world: World, records: CallRecords) {
    this.world = world;
    this.records = records;
  }

  list(call: StoredCall): readonly LedgerEntry[] {
    return this.byCall.get(call) ?? [];
  }

  onStart(start: CallStart, call: StoredCall | undefined): void {
    const { taskId, sequence } = start.assignment;
    const place = formatPlace(start.process.sandbox, sequence);
    const number = call?.attemptsByPlace.get(place);
    if (call?.id !== taskId || number === undefined || call.input.label !== start.input.label) {
      const text = `call ${taskId} starts in ${place}, which is not committed`;
      this.world.violations.report('task-start-allowed', text);
      return;
    }
    const entry = Object.assign(start, { call, number });
    const entries = [...this.list(call), entry].sort((a, b) => a.number - b.number);
    this.byCall.set(call, entries);
    this.running = [...this.running.filter(isRunning), entry];
    this.checkCount(call, entries);
    this.checkThrottle(entry);
    this.checkCompensation(entry);
    for (const other of entries) {
      const first = other.number < number ? other : entry;
      if (other !== entry && isRunning(other) && !(isGivenUp(first) && this.mayBeGivenUp(first)))
        this.report('no-unwritten-overlap', call, 'runs twice at once');
    }
  }

  /** Returns how many of these starts of one call no interruption excuses. */
  countUsedAttempts(entries: readonly LedgerEntry[]): number {
    return entries.filter((entry) => !this.wasInterrupted(entry)).length;
  }

  private checkCount(call: StoredCall, entries: readonly LedgerEntry[]): void {
    const { attempts } = call.request.retry;
    if (this.countUsedAttempts(entries) > attempts)
      this.report('runs-as-written', call, `has started too often for ${attempts} attempts`);
    // Only the end of its worker, or a call that is given up, loses a result.
    for (const entry of entries.slice(0, -1)) {
      const hasSucceeded = entry.ending?.outcome === 'finished' && entry.abortCause === undefined;
      const isLost = entry.process.end !== undefined || isGivenUp(entry);
      if (hasSucceeded && !isLost && !this.records.requeued.has(call.id))
        this.report('success-is-final', call, 'starts again after a success');
    }
  }

  /** A call that was given up may run until its worker hears of that. */
  private checkThrottle({ call }: LedgerEntry): void {
    const { key, atOnce = Infinity } = call.request.throttle ?? {};
    const sharing = this.running.filter(
      (entry) => entry.call.request.throttle?.key === key && !isGivenUp(entry),
    );
    if (sharing.length > atOnce) {
      const ids = sharing.map((entry) => entry.call.id).join(', ');
      this.report('throttle-holds', call, `exceeds the ${atOnce} at once of ${key}: ${ids}`);
    }
  }

  private checkCompensation(entry: LedgerEntry): void {
    const label = this.records.counterparts.get(entry.input.label);
    const other = this.running.find(({ input }) => input.label === label);
    if (other !== undefined && !isGivenUp(other) && !isGivenUp(entry))
      this.report('workflow-true', entry.call, `runs beside its counterpart ${other.call.id}`);
  }

  private wasInterrupted(entry: LedgerEntry): boolean {
    const { call, process } = entry;
    const cause = findRequeueCause(entry);
    if (cause === undefined || call.request.requeue === false) return false;
    if (this.records.requeued.has(call.id)) return true;
    const wasStopped = process.isAskedToStop || process.end?.kind === 'vanished';
    if (process.end !== undefined && wasStopped) return true;
    return cause.reason === 'REASON_AGENT_REMOVED' && this.mayBeGivenUp(entry);
  }

  /** Whether somebody has written or said that this start need not be waited for. */
  private mayBeGivenUp({ call, number }: LedgerEntry): boolean {
    const { unreachableSeconds, requeue, retry } = call.request;
    const earlier = this.list(call).filter((entry) => entry.number < number);
    return (
      unreachableSeconds !== undefined ||
      requeue === true ||
      this.world.tuning.masterTiming?.batchUnreachableTimeoutMs !== undefined ||
      this.records.requeued.has(call.id) ||
      this.countUsedAttempts(earlier) + 1 < retry.attempts
    );
  }

  private report(checker: CheckerName, call: StoredCall, text: string): void {
    const starts = this.list(call).map(formatStart).join(', ');
    this.world.violations.report(checker, `call ${call.id} ${text}; its starts: ${starts}`);
  }
}

function isRunning({ ending, process }: CallStart): boolean {
  return ending === undefined && process.end === undefined;
}

function findRequeueCause({ call, number }: LedgerEntry) {
  return call.node.requeues?.causes.find(({ attempt }) => attempt === number);
}

/** Whether the master has ended the attempt without word from its host. */
function isGivenUp({ call: { node }, number }: LedgerEntry): boolean {
  const isOwn = ({ attemptId }: { attemptId?: string | undefined }) =>
    attemptId?.endsWith(`.${number}`);
  const first = node.history.findIndex(isOwn);
  const outcome = node.history.slice(first).find((one) => !isOwn(one) || one.state === 'TASK_LOST');
  return outcome?.reason === 'REASON_AGENT_REMOVED';
}

export function formatStart(entry: LedgerEntry): string {
  const { number, process, assignment, ending, abortCause } = entry;
  const end = ending?.outcome ?? JSON.stringify(process.end) ?? 'running';
  const requeue = findRequeueCause(entry)?.message ?? 'not requeued';
  return `${number} in ${formatPlace(process.sandbox, assignment.sequence)} (${abortCause ?? 'not aborted'}; ${end}; ${requeue})`;
}
