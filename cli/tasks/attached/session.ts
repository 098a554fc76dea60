/**
 * Stays with a task until it ends, as `submit` and `attach` do: its output comes here, what is typed or piped in here goes
 * to it, and so does Ctrl-C.
 */
import { MesozooError } from '../../../protocol/core/errors.ts';
import type { ExplainReply, TaskView } from '../../../protocol/tasks/task-api.ts';
import { isFinal } from '../../../protocol/tasks/task-states.ts';
import type { Context, InputSource, Interrupt } from '../../core/context.ts';
import { droppedText, followTask } from '../stream.ts';
import { type Attachment, attach } from './attachment.ts';
import { withEscape } from './escape.ts';
import { TaskInput } from './task-input.ts';

export interface SessionOptions {
  /** Of a gang: whose output. */
  readonly ranks: readonly number[];
  /** For the first of them. */
  readonly input?: InputSource | undefined;
  /** The task runs in a terminal, which is to be this one. */
  readonly isTerminal?: boolean;
  /** The task was there before: its output from now on, and input behind what it has got. */
  readonly joins?: boolean;
  readonly fromStart?: boolean;
}

/** After so long without starting, it is said what the task waits for. */
const EXPLAIN_AFTER_MS = 2_000;

/** `left`: the task goes on without us. Rejects with NO_OUTPUT where it has finished, and some of its output has not come here. */
export async function stayWith(
  context: Context,
  taskId: string,
  options: SessionOptions,
): Promise<TaskView | 'left'> {
  const session = new Session(context, taskId, options);
  try {
    return await session.run();
  } finally {
    session.close();
  }
}

class Session {
  private readonly context: Context;
  private readonly taskId: string;
  private readonly options: SessionOptions;
  private readonly left: Promise<'left'>;
  private leave: () => void = () => undefined;
  private refuse: (error: MesozooError) => void = () => undefined;
  private readonly input: TaskInput | undefined;
  /** For Ctrl-C, where there is no input. */
  private readonly attachments: Attachment[] = [];
  private readonly stops: (() => void)[] = [];
  private readonly following = new AbortController();
  private task: TaskView | undefined;
  private interrupts = 0;
  private isKilled = false;

  constructor(context: Context, taskId: string, options: SessionOptions) {
    this.context = context;
    this.taskId = taskId;
    this.options = options;
    this.left = new Promise((resolve, reject) => {
      this.refuse = reject;
      this.leave = () => {
        context.note(`mesozoo: ${taskId} goes on; mesozoo attach ${taskId}`);
        resolve('left');
      };
    });
    this.input = this.openInput();
  }

  async run(): Promise<TaskView | 'left'> {
    const { context, taskId, options } = this;
    const { connection } = context;
    const interrupts = context.onInterrupt((signal) => this.interrupted(signal));
    const readerGone = context.onReaderGone(() =>
      context.note(`mesozoo: nobody reads any more, ${taskId} goes on; mesozoo kill ${taskId}`),
    );
    const explaining = connection.ports.clock.after(EXPLAIN_AFTER_MS, () => {
      if (this.isWaiting()) void this.explain();
    });
    this.stops.push(
      () => interrupts.stop(),
      () => readerGone.stop(),
      () => explaining.cancel(),
    );
    const { signal } = this.following;
    const fromNow = options.joins === true && options.fromStart !== true;
    let missed: string | undefined;
    const follow = (rank: number) =>
      followTask(
        connection,
        taskId,
        {
          streams: ['stdout', 'stderr'],
          untilEnd: true,
          rank,
          fromNow,
          signal,
          insists: !options.joins,
        },
        {
          changed: (task) => this.changed(task),
          dropped: (stream, bytes) => {
            context.note(droppedText(taskId, stream, bytes));
            missed = 'some was dropped';
          },
          missed: ({ message }) => {
            missed = message;
          },
          output: (stream, bytes) => {
            if (context.json || stream === 'stderr') context.stderr.write(bytes);
            else context.print(bytes);
          },
        },
      );
    const following = Promise.all(options.ranks.map(follow)).then(([task]) => task!);
    following.catch(() => undefined); // told by the race, unless it was left
    const end = await Promise.race([following, this.left]);
    if (end === 'left' || end.state !== 'TASK_FINISHED' || options.joins) return end;
    if (missed === undefined) return end;
    throw new MesozooError(
      'NO_OUTPUT',
      `${taskId} has finished, but its output here is not whole: ${missed}`,
    );
  }

  close(): void {
    this.following.abort();
    this.input?.close();
    for (const attachment of this.attachments) attachment.close();
    for (const stop of this.stops) stop();
  }

  private openInput(): TaskInput | undefined {
    const { context, taskId, options } = this;
    const terminal = options.isTerminal === true ? context.terminal : undefined;
    const isTerminal = terminal !== undefined;
    const source = isTerminal ? withEscape(terminal.input('raw'), this.leave) : options.input;
    if (source === undefined) return undefined;
    const input = new TaskInput({
      connection: context.connection,
      taskId,
      rank: options.ranks[0],
      source,
      ...(isTerminal && { size: terminal.size() }),
      // What is typed into a terminal is for whoever runs there now.
      joins: options.joins === true || isTerminal,
      redraws: options.joins === true,
      broken: (why) => {
        context.note(`mesozoo: ${taskId} is killed: ${why}`);
        this.kill();
      },
      refused: this.refuse,
    });
    if (isTerminal) {
      const resizes = terminal.onResize(() => input.resize(terminal.size()));
      this.stops.push(() => resizes.stop());
    }
    return input;
  }

  private changed(task: TaskView): void {
    this.task = task;
    this.input?.changed(task);
    // Its try has ended of our Ctrl-C: another one is not what was meant.
    if (this.interrupts > 0 && !this.isKilled && this.isWaiting()) this.kill();
  }

  private isWaiting(): boolean {
    const state = this.task?.state;
    return state === undefined || state === 'TASK_BLOCKED' || state === 'TASK_QUEUED';
  }

  private interrupted(signal: Interrupt): void {
    const { context, taskId } = this;
    this.interrupts += 1;
    if (this.isKilled) this.leave();
    else if (this.interrupts > 1 || signal === 'SIGTERM' || this.isWaiting()) {
      context.note(`mesozoo: killing ${taskId}; Ctrl-C again leaves it`);
      this.kill();
    } else {
      context.note(`mesozoo: ${taskId} is interrupted; Ctrl-C again kills it`);
      void this.interruptTask();
    }
  }

  private async interruptTask(): Promise<void> {
    const { connection } = this.context;
    const { ranks } = this.options;
    const others = this.input?.interrupt() === true ? ranks.slice(1) : ranks;
    try {
      for (const rank of others) {
        const attachment = await attach(connection, this.taskId, { rank });
        this.attachments.push(attachment);
        attachment.interrupt();
      }
    } catch (error) {
      // It has no process yet, or its agent cannot be reached: the master sees to it.
      if (!(error instanceof MesozooError)) throw error;
      if (!this.isKilled) this.kill();
    }
  }

  private kill(): void {
    const { context, taskId } = this;
    const { connection } = context;
    this.isKilled = true;
    connection
      .ask(connection.subjects.task('kill'), { taskId }, { repeatable: true })
      .catch((error: Error) => {
        if (!(error instanceof MesozooError && error.code === 'TASK_ENDED'))
          context.note(`mesozoo: ${error.message}`);
      });
  }

  private async explain(): Promise<void> {
    const { connection, note } = this.context;
    try {
      const { why, state } = await connection.ask<ExplainReply>(
        connection.subjects.task('explain'),
        { taskId: this.taskId },
        { repeatable: true },
      );
      if (!isFinal(state)) note(`mesozoo: ${this.taskId} waits: ${why}`);
    } catch (error) {
      // Only a help: whatever is wrong, the waiting itself will tell.
      if (!(error instanceof MesozooError)) throw error;
    }
  }
}
