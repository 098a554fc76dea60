/**
 * The foreground session of `submit` and `attach`. Until the task ends, it prints the task's output
 * and forwards stdin and Ctrl-C.
 */

import { MesozooError } from '#protocol/core/errors.ts';
import { isFinal } from '#protocol/tasks/task-states.ts';
import type { TaskView } from '#protocol/tasks/task-views.ts';
import { formatTaskNumber, type TaskRef } from '#protocol/tasks/text/task-label.ts';
import { abbreviateIds } from '../../core/abbreviate.ts';
import {
  type Context,
  type InputSource,
  type Interrupt,
  waitForReader,
} from '../../core/context.ts';
import { formatDroppedOutput } from '../output-errors.ts';
import { OutputPrinter } from '../output-printer.ts';
import { followTask } from '../stream.ts';
import { type Attachment, attach } from './attachment.ts';
import { withEscape } from './escape.ts';
import { TaskInput } from './task-input.ts';

export interface SessionOptions {
  /** The ranks whose output is printed; `[0]` unless the task is a gang. */
  readonly ranks: readonly number[];
  /** Sent to the first of `ranks`. */
  readonly input?: InputSource | undefined;
  /** The task runs in a pseudo-terminal, which is connected to this process's terminal. */
  readonly isTerminal?: boolean;
  /** The task already existed: print only new output, and append input to what it has received. */
  readonly joins?: boolean;
  readonly fromStart?: boolean;
  /** The task's lease ends with this process. */
  readonly killsOnExit?: boolean | undefined;
}

/** If the task has not started after this time, print the reason. */
const EXPLAIN_AFTER_MS = 2_000;

/**
 * Resolves with the ended task, or with `detached` if the user detached. Rejects with NO_OUTPUT if the
 * task finished but some of its output is missing, or stdout has output of an earlier attempt.
 */
export async function runSession(
  context: Context,
  task: TaskRef,
  options: SessionOptions,
): Promise<TaskView | 'detached'> {
  const session = new Session(context, task, options);
  try {
    return await session.run();
  } finally {
    session.close();
  }
}

class Session {
  private readonly context: Context;
  private readonly taskId: string;
  /** The task number, as messages show it. */
  private readonly number: string;
  private readonly options: SessionOptions;
  private readonly detached: Promise<'detached'>;
  private detach: () => void = () => undefined;
  private reject: (error: MesozooError) => void = () => undefined;
  private readonly input: TaskInput | undefined;
  /** Attachments that were opened only to deliver Ctrl-C. */
  private readonly attachments: Attachment[] = [];
  private readonly cleanups: (() => void)[] = [];
  private readonly following = new AbortController();
  /** Undefined until the master has first reported the task's state. */
  private task: TaskView | undefined;
  private interrupts = 0;
  private isKilled = false;

  constructor(context: Context, task: TaskRef, options: SessionOptions) {
    this.context = context;
    this.taskId = task.taskId;
    this.number = formatTaskNumber(task);
    this.options = options;
    this.detached = new Promise((resolve, reject) => {
      this.reject = reject;
      this.detach = () => {
        context.report(
          options.killsOnExit
            ? `mesozoo: task ${this.number} will be killed`
            : `mesozoo: task ${this.number} keeps running; to return, run: mesozoo attach ${this.number}`,
        );
        resolve('detached');
      };
    });
    this.input = this.openInput();
  }

  async run(): Promise<TaskView | 'detached'> {
    const { context, taskId, options } = this;
    const { connection } = context;
    const interrupts = context.onInterrupt((signal) => this.onInterrupt(signal));
    const outputClosed = context.onOutputClosed(() =>
      context.report(
        options.killsOnExit
          ? `mesozoo: stdout was closed, so task ${this.number} will be killed`
          : `mesozoo: stdout was closed, but task ${this.number} keeps running; to stop it, run: mesozoo kill ${this.number}`,
      ),
    );
    const explaining = connection.ports.clock.after(EXPLAIN_AFTER_MS, () => {
      if (this.isWaiting()) void this.explain();
    });
    this.cleanups.push(
      () => interrupts.stop(),
      () => outputClosed.stop(),
      () => explaining.cancel(),
    );
    const { signal } = this.following;
    const tail = options.joins === true && options.fromStart !== true ? 0 : undefined;
    const printer = new OutputPrinter(context, this.number, {
      stdout: context.json ? 'stderr' : 'stdout',
      stderr: 'stderr',
    });
    let missed: string | undefined;
    const follow = (rank: number) =>
      followTask(
        connection,
        taskId,
        {
          streams: ['stdout', 'stderr'],
          untilEnd: true,
          rank,
          tail,
          signal,
          waitsForOutput: !options.joins,
        },
        {
          changed: (task) => this.changed(task),
          waitForReader: () => waitForReader(context),
          dropped: (stream, bytes) => {
            context.report(formatDroppedOutput(this.number, stream, bytes));
            missed = 'some was dropped';
          },
          missed: ({ message }) => {
            missed = message;
          },
          output: (stream, bytes) => printer.print(stream, bytes),
          restarted: (restart) => printer.markRestart(restart),
        },
      );
    const following = Promise.all(options.ranks.map(follow)).then(([task]) => task!);
    following.catch(() => undefined); // reported through the race below, unless the user has detached
    const end = await Promise.race([following, this.detached]);
    // A script that reads our stdout would take exit code 0 to mean the complete output of one
    // attempt. So anything else is an error if the task has succeeded.
    if (end === 'detached' || end.state !== 'TASK_FINISHED') return end;
    if (printer.hasEarlierAttempt)
      throw new MesozooError('NO_OUTPUT', printer.describeEarlierAttempt());
    if (missed === undefined) return end;
    throw new MesozooError(
      'NO_OUTPUT',
      `task ${this.number} finished, but its output is incomplete: ${missed}`,
    );
  }

  close(): void {
    this.following.abort();
    this.input?.close();
    for (const attachment of this.attachments) attachment.close();
    for (const stop of this.cleanups) stop();
  }

  private openInput(): TaskInput | undefined {
    const { context, taskId, options } = this;
    const terminal = options.isTerminal === true ? context.terminal : undefined;
    const isTerminal = terminal !== undefined;
    const source = isTerminal ? withEscape(terminal.input('raw'), this.detach) : options.input;
    if (source === undefined) return undefined;
    const input = new TaskInput({
      connection: context.connection,
      taskId,
      rank: options.ranks[0],
      source,
      ...(isTerminal && { size: terminal.size() }),
      // Terminal input is meant for the current attempt, so it is not replayed after a retry.
      joins: options.joins === true || isTerminal,
      redraws: options.joins === true,
      // Part of stdin is lost, because the agent has restarted, or because a retry needs bytes that
      // we no longer have. The task must not run on partial input.
      onBroken: (reason) => {
        context.report(`mesozoo: killing task ${this.number}: ${reason}`);
        this.kill();
      },
      onDenied: this.reject,
    });
    if (isTerminal) {
      const resizes = terminal.onResize(() => input.resize(terminal.size()));
      this.cleanups.push(() => resizes.stop());
    }
    return input;
  }

  private changed(task: TaskView): void {
    this.task = task;
    this.input?.changed(task);
    // The attempt ended because of Ctrl-C, so the user does not want a retry.
    if (this.interrupts > 0 && !this.isKilled && this.isWaiting()) this.kill();
  }

  private isWaiting(): boolean {
    const state = this.task?.state;
    return state === undefined || state === 'TASK_BLOCKED' || state === 'TASK_QUEUED';
  }

  /**
   * The first Ctrl-C sends SIGINT to the task, the second kills it, and the third detaches. SIGTERM
   * kills at once, and so does Ctrl-C while the task waits and has no process to signal.
   */
  private onInterrupt(signal: Interrupt): void {
    const { context } = this;
    this.interrupts += 1;
    if (this.isKilled) this.detach();
    else if (this.interrupts > 1 || signal === 'SIGTERM' || this.isWaiting()) {
      context.report(`mesozoo: killing task ${this.number}; press Ctrl-C again to detach`);
      this.kill();
    } else {
      context.report(`mesozoo: sent SIGINT to task ${this.number}; press Ctrl-C again to kill it`);
      void this.interruptTask();
    }
  }

  private async interruptTask(): Promise<void> {
    const { connection } = this.context;
    const { ranks } = this.options;
    // If our input is attached to the first rank, that attachment carries the signal. Every other
    // rank needs an attachment of its own.
    const others = this.input?.interrupt() === true ? ranks.slice(1) : ranks;
    try {
      for (const rank of others) {
        const attachment = await attach(connection, this.taskId, { rank });
        this.attachments.push(attachment);
        attachment.interrupt();
      }
    } catch (error) {
      // The task has no process yet, or its agent is unreachable. Kill it through the master
      // instead.
      if (!(error instanceof MesozooError)) throw error;
      if (!this.isKilled) this.kill();
    }
  }

  private kill(): void {
    const { context, taskId } = this;
    const { connection } = context;
    this.isKilled = true;
    connection.call('task.kill', { taskId }).catch((error: Error) => {
      if (!(error instanceof MesozooError && error.code === 'TASK_ENDED'))
        context.report(`mesozoo: ${error.message}`);
    });
  }

  private async explain(): Promise<void> {
    const { connection, report } = this.context;
    try {
      const { summary: reason, state } = await connection.call('task.explain', {
        taskId: this.taskId,
      });
      if (!isFinal(state))
        report(
          `mesozoo: task ${this.number} is waiting: ${await abbreviateIds(connection, reason)}`,
        );
    } catch (error) {
      // The explanation is optional. A real failure also surfaces while following the task.
      if (!(error instanceof MesozooError)) throw error;
    }
  }
}
