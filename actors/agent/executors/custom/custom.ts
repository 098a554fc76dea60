/**
 * The executor *custom*: hands a task to a program of its framework. That program is an attempt too, started, bounded,
 * found again and killed as any command is; program.ts speaks with it, through a door (door.ts).
 */
import { createHmac, timingSafeEqual } from 'node:crypto';
import { MesozooError } from '../../../../protocol/core/errors.ts';
import type { AttemptId } from '../../../../protocol/core/ids.ts';
import type { ExecutorCall } from '../../../../protocol/frameworks/executor-api.ts';
import { isFinal } from '../../../../protocol/tasks/task-states.ts';
import { type Attempt, isLive } from '../../attempts/attempt.ts';
import type { Verdict } from '../../attempts/checkpoint/records.ts';
import type { Status } from '../../attempts/status-updates.ts';
import type { LastingExecutor } from '../contract.ts';
import type { Answers, ExecutorCredentials, ExecutorService } from './door.ts';
import { Program, type ProgramDeps } from './program.ts';
import { endOfTasksAfter } from './translation.ts';

export interface CustomDeps extends ProgramDeps {
  /** Tokens are made of it, so they hold after a restart. */
  readonly secret: string;
  readonly subscribed: () => void;
  /** Of an executor, for its framework. */
  readonly message: (attemptId: AttemptId, data: string) => void;
}

interface CustomHandle {
  readonly executor: AttemptId;
  readonly attemptId: AttemptId;
}

export class CustomExecutors implements ExecutorService {
  private readonly deps: CustomDeps;
  private readonly programs = new Map<AttemptId, Program>();

  constructor(deps: CustomDeps) {
    this.deps = deps;
  }

  /** For their tasks. What these use counts as their executor's. */
  readonly executor: LastingExecutor<CustomHandle> = {
    instant: false,
    launch: ({ attemptId, membership }, started) =>
      void this.deps.clock.after(0, () => started({ executor: membership!.executor, attemptId })),
    find: () => undefined,
    watch: (attemptId, { executor }, ended) => {
      const { attempts, clock } = this.deps;
      const tell = (status: Status) => ended({ kind: 'vanished' }, status);
      const program = this.programs.get(executor);
      if (program !== undefined) program.add(attempts.get(attemptId)!, tell);
      else clock.after(0, () => tell(this.endOfTasks(executor) ?? endOfTasksAfter(undefined)));
    },
    signal: ({ executor, attemptId }) => {
      // There is no way to pass on any other signal.
      if (this.deps.attempts.get(attemptId)?.stopping) this.programs.get(executor)?.kill(attemptId);
    },
    resize: () => undefined,
    usage: () => undefined,
  };

  receive(call: ExecutorCall, caller: ExecutorCredentials, { open, taken }: Answers): void {
    const program = this.provenBy(caller, this.namedBy(call));
    if (call.type === 'SUBSCRIBE') {
      program.subscribe(call.subscribe, open);
      this.deps.subscribed();
    } else if (program.isNew)
      throw new MesozooError('NOT_SUBSCRIBED', 'the executor is not subscribed: SUBSCRIBE first');
    else if (call.type === 'UPDATE') {
      program.update(call.update.status);
      this.deps.journal.whenSaved(taken);
    } else {
      this.deps.message(program.attempt.attemptId, call.message.data);
      taken();
    }
  }

  tokenOf(attemptId: AttemptId): string {
    return createHmac('sha256', this.deps.secret).update(`executor ${attemptId}`).digest('hex');
  }

  admitted(attempt: Attempt): void {
    if (attempt.task?.program !== undefined && isLive(attempt))
      this.programs.set(attempt.attemptId, new Program(this.deps, attempt));
  }

  /** Its process was started, or found. */
  watched({ attemptId, lifecycle }: Attempt): void {
    const program = this.programs.get(attemptId);
    program?.lifecycle.offer({ type: lifecycle.matches('running') ? 'ADOPTED' : 'STARTED' });
    program?.fitToTasks();
  }

  /** Whether it is an executor: it is then told SHUTDOWN, in place of SIGTERM. */
  shutDown({ attemptId }: Attempt): boolean {
    this.programs.get(attemptId)?.lifecycle.offer({ type: 'SHUTDOWN_ASKED' });
    return this.programs.has(attemptId);
  }

  ended({ attemptId }: Attempt, status: Status): void {
    this.programs.get(attemptId)?.exited(endOfTasksAfter(status));
    this.programs.delete(attemptId);
  }

  messageTo(executor: AttemptId, data: string): void {
    this.programs.get(executor)?.send({ type: 'MESSAGE', message: { data } });
  }

  checkMemory(): void {
    for (const program of this.programs.values()) program.checkMemory();
  }

  isSubscribed(executor: AttemptId): boolean {
    return this.programs.get(executor)?.lifecycle.matches('subscribed') === true;
  }

  wasGiven(executor: AttemptId, attemptId: AttemptId): boolean {
    return this.programs.get(executor)?.wasGiven(attemptId) === true;
  }

  /** Undefined while the executor lives, or its order is still to come. */
  endOfTasks(executor: AttemptId): Verdict | undefined {
    const last = this.deps.updates.last(executor);
    if (last !== undefined && isFinal(last.state)) return endOfTasksAfter(last);
    return this.deps.attempts.wasForgotten(executor) ? endOfTasksAfter(undefined) : undefined;
  }

  /** One that was given up may still be there beside its successor: the proof tells them apart. */
  private namedBy({ framework_id, executor_id }: ExecutorCall): readonly Program[] {
    const infoOf = ({ attempt }: Program) => attempt.task!.program!.executor_info;
    const ofFramework = [...this.programs.values()].filter(
      (one) => infoOf(one).framework_id!.value === framework_id.value,
    );
    const named = ofFramework.filter((one) => infoOf(one).executor_id.value === executor_id.value);
    if (named.length > 0) return named;
    throw new MesozooError(
      ofFramework.length === 0 ? 'NO_FRAMEWORK' : 'NO_EXECUTOR',
      `this agent runs no executor ${executor_id.value} of the framework ${framework_id.value}`,
    );
  }

  private provenBy(
    { token, connection, isBelieved }: ExecutorCredentials,
    named: readonly Program[],
  ): Program {
    if (token === undefined && isBelieved && named.length === 1) return named[0]!;
    const proven = named.find((one) =>
      token === undefined ? connection && one.isPeerOf(connection) : this.hasToken(one, token),
    );
    if (proven !== undefined) return proven;
    if (token === undefined && named.some(({ attempt }) => attempt.started === undefined))
      throw new MesozooError('UNAVAILABLE', 'the executor is being started: call again');
    throw new MesozooError(
      'AUTH_FAILED',
      'call from a process of the executor, or with the header "Authorization: Bearer $MESOS_EXECUTOR_AUTHENTICATION_TOKEN"',
    );
  }

  private hasToken({ attempt }: Program, token: string): boolean {
    const [given, own] = [Buffer.from(token), Buffer.from(this.tokenOf(attempt.attemptId))];
    return given.length === own.length && timingSafeEqual(given, own);
  }
}
