/**
 * Runs tasks through the custom executors of their frameworks. An executor's process is itself an
 * attempt that is launched, limited, recovered and killed like any command. executor-instance.ts
 * implements the protocol with one executor.
 */
import { createHmac, timingSafeEqual } from 'node:crypto';
import { MesozooError } from '#protocol/core/errors.ts';
import type { AttemptId } from '#protocol/core/ids.ts';
import type { ExecutorCall } from '#protocol/frameworks/executor-api.ts';
import { isFinal } from '#protocol/tasks/task-states.ts';
import { type Attempt, isLive } from '../../model/attempt.ts';
import type { Status, Verdict } from '../../model/status.ts';
import type { ProcessBackedExecutor } from '../contract.ts';
import { ExecutorInstance, type ExecutorInstanceDeps } from './executor-instance.ts';
import type { CallResponder, ExecutorCredentials, ExecutorService } from './executor-service.ts';
import { toOrphanedTaskStatus } from './translation.ts';

export interface CustomDeps extends ExecutorInstanceDeps {
  /** Executor tokens are derived from it, so they stay valid after a restart. */
  readonly secret: string;
  readonly subscribed: () => void;
  /** Forwards a message from an executor to its framework. */
  readonly message: (attemptId: AttemptId, data: string) => void;
}

interface CustomHandle {
  readonly executor: AttemptId;
  readonly attemptId: AttemptId;
}

export class CustomExecutors implements ExecutorService {
  private readonly deps: CustomDeps;
  private readonly instances = new Map<AttemptId, ExecutorInstance>();

  constructor(deps: CustomDeps) {
    this.deps = deps;
  }

  /** Runs the tasks of custom executors. Their usage counts towards their executor. */
  readonly executor: ProcessBackedExecutor<CustomHandle> = {
    instant: false,
    launch: ({ attemptId, membership }, started) =>
      void this.deps.clock.after(0, () => started({ executor: membership!.executor, attemptId })),
    // A task is sent to its executor only after its start is checkpointed. So one whose start a
    // restarted agent does not find in the journal has never run.
    find: () => undefined,
    watch: (attemptId, { executor }, ended) => {
      const { attempts, clock } = this.deps;
      const report = (status: Status) => ended({ kind: 'vanished' }, status);
      const program = this.instances.get(executor);
      // The executor is missing if it has ended before this task was started or recovered.
      if (program !== undefined) program.add(attempts.get(attemptId)!, report);
      else
        clock.after(0, () =>
          report(this.getOrphanedTaskStatus(executor) ?? toOrphanedTaskStatus(undefined)),
        );
    },
    signal: ({ executor, attemptId }) => {
      // The executor protocol can only kill; other signals cannot be forwarded.
      if (this.deps.attempts.get(attemptId)?.stopping)
        this.instances.get(executor)?.kill(attemptId);
    },
    resize: () => undefined,
    usage: () => undefined,
  };

  receive(call: ExecutorCall, caller: ExecutorCredentials, { open, accept }: CallResponder): void {
    const program = this.authenticate(caller, this.findByIds(call));
    if (call.type === 'SUBSCRIBE') {
      program.subscribe(call.subscribe, open);
      this.deps.subscribed();
    } else if (program.isNew)
      throw new MesozooError('NOT_SUBSCRIBED', 'the executor is not subscribed: SUBSCRIBE first');
    else if (call.type === 'UPDATE') {
      program.update(call.update.status);
      this.deps.journal.whenSaved(accept);
    } else {
      this.deps.message(program.attempt.attemptId, call.message.data);
      accept();
    }
  }

  deriveToken(attemptId: AttemptId): string {
    return createHmac('sha256', this.deps.secret).update(`executor ${attemptId}`).digest('hex');
  }

  admitted(attempt: Attempt): void {
    if (attempt.task?.program !== undefined && isLive(attempt))
      this.instances.set(attempt.attemptId, new ExecutorInstance(this.deps, attempt));
  }

  /** Called when the attempt's process has started or been recovered. */
  watched({ attemptId, lifecycle }: Attempt): void {
    const program = this.instances.get(attemptId);
    program?.lifecycle.trySend({ type: lifecycle.matches('running') ? 'ADOPTED' : 'STARTED' });
    program?.fitToTasks();
  }

  /** Sends SHUTDOWN and returns true if the attempt is an executor, which then needs no SIGTERM. */
  shutDown({ attemptId }: Attempt): boolean {
    this.instances.get(attemptId)?.lifecycle.trySend({ type: 'SHUTDOWN_REQUESTED' });
    return this.instances.has(attemptId);
  }

  ended({ attemptId }: Attempt, status: Status): void {
    this.instances.get(attemptId)?.exited(toOrphanedTaskStatus(status));
    this.instances.delete(attemptId);
  }

  messageTo(executor: AttemptId, data: string): void {
    this.instances.get(executor)?.send({ type: 'MESSAGE', message: { data } });
  }

  checkMemory(): void {
    for (const program of this.instances.values()) program.checkMemory();
  }

  isSubscribed(executor: AttemptId): boolean {
    return this.instances.get(executor)?.lifecycle.matches('subscribed') === true;
  }

  wasDelivered(executor: AttemptId, attemptId: AttemptId): boolean {
    return this.instances.get(executor)?.wasDelivered(attemptId) === true;
  }

  /**
   * Returns the status for the tasks of an ended executor. Undefined while it is live or its launch
   * has not arrived.
   */
  getOrphanedTaskStatus(executor: AttemptId): Verdict | undefined {
    const last = this.deps.updates.last(executor);
    if (last !== undefined && isFinal(last.state)) return toOrphanedTaskStatus(last);
    return this.deps.attempts.hasTombstone(executor) ? toOrphanedTaskStatus(undefined) : undefined;
  }

  /**
   * An abandoned executor may coexist with its successor of the same id. Authentication
   * distinguishes them.
   */
  private findByIds({ framework_id, executor_id }: ExecutorCall): readonly ExecutorInstance[] {
    const getInfo = ({ attempt }: ExecutorInstance) => attempt.task!.program!.executor_info;
    const ofFramework = [...this.instances.values()].filter(
      (one) => getInfo(one).framework_id!.value === framework_id.value,
    );
    const named = ofFramework.filter((one) => getInfo(one).executor_id.value === executor_id.value);
    if (named.length > 0) return named;
    throw new MesozooError(
      ofFramework.length === 0 ? 'NO_FRAMEWORK' : 'NO_EXECUTOR',
      `this agent runs no executor ${executor_id.value} of the framework ${framework_id.value}`,
    );
  }

  private authenticate(
    { token, connection, isTrusted }: ExecutorCredentials,
    named: readonly ExecutorInstance[],
  ): ExecutorInstance {
    if (token === undefined && isTrusted && named.length === 1) return named[0]!;
    const proven = named.find((one) =>
      token === undefined ? connection && one.isPeerOf(connection) : this.hasToken(one, token),
    );
    if (proven !== undefined) return proven;
    // Without a token, we recognize an executor by the process that has opened the connection. A
    // fast executor can call before we have learned its pid, so it must try again, not give up.
    if (token === undefined && named.some(({ attempt }) => attempt.started === undefined))
      throw new MesozooError('UNAVAILABLE', 'the executor is being started: call again');
    throw new MesozooError(
      'AUTH_FAILED',
      'call from a process of the executor, or with the header "Authorization: Bearer $MESOS_EXECUTOR_AUTHENTICATION_TOKEN"',
    );
  }

  private hasToken({ attempt }: ExecutorInstance, token: string): boolean {
    const [given, own] = [Buffer.from(token), Buffer.from(this.deriveToken(attempt.attemptId))];
    return given.length === own.length && timingSafeEqual(given, own);
  }
}
