/**
 * The operations on attempts that checks, volumes and custom executors call. The attempt manager
 * and the attempt runner (../attempts/) own these components and implement the interfaces.
 */
import type { AttemptId } from '#protocol/core/ids.ts';
import type { TcpEnds } from '../../ports/actor.ts';
import type { ExecHandlers, ExecProcess, ExecSpec, ProbeTarget } from '../../ports/exec.ts';
import type { ProcessUsage } from '../../ports/processes.ts';
import type { Attempt } from './attempt.ts';
import type { Status, StopCause, Verdict } from './status.ts';

export interface AttemptLookup {
  readonly runner: AttemptControl;
  get(attemptId: AttemptId): Attempt | undefined;
  /** Whether the attempt has ended and been acknowledged, or was abandoned. */
  hasTombstone(attemptId: AttemptId): boolean;
}

export interface AttemptControl {
  stop(
    attempt: Attempt,
    cause: Exclude<StopCause, 'abandoned'>,
    graceMs: number,
    verdict?: Verdict,
  ): void;
  execInTask(attempt: Attempt, spec: ExecSpec, handlers: ExecHandlers): ExecProcess;
  setCpuWeight(attempt: Attempt, cpus: number): void;
  isPeerOf(attempt: Attempt, connection: TcpEnds): boolean;
  resolveAddress(attempt: Attempt, own: ProbeTarget): ProbeTarget | undefined;
  getLocation(attempt: Attempt): Pick<Status, 'pid' | 'container'>;
  getUsage(attempt: Attempt): ProcessUsage | undefined;
  getAgeMs(attempt: Attempt): number;
}
