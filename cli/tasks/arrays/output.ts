/**
 * Prints the output of an array's elements. Each element is printed in one piece when it ends, so
 * that lines of different elements never interleave.
 */

import type { Timer } from '#actors/ports/actor.ts';
import { finalTaskStates, isFinal } from '#protocol/tasks/task-states.ts';
import type { TaskView, Used } from '#protocol/tasks/task-views.ts';
import { formatTaskNumber, type TaskRef } from '#protocol/tasks/text/task-label.ts';
import type { Connection } from '#runtime/nats/client-connection.ts';
import { listTasks } from '../lookup.ts';
import { formatDroppedOutput, formatMissedOutput } from '../output-errors.ts';
import { followTask, readEndedOutput } from '../stream.ts';
import type { Stream, TaskStreamHandlers } from '../stream-options.ts';
import { watchTaskEvents } from '../task-events.ts';
import { PrintingTurn, READ_BATCH_SIZE } from './printing-turn.ts';

const BATCH_DELAY_MS = 100;
const STREAMS: readonly Stream[] = ['stdout', 'stderr'];

export type Printer = Required<Pick<TaskStreamHandlers, 'output' | 'waitForReader'>>;

interface EndedElement {
  readonly taskId: string;
  readonly used: Used | undefined;
}

export class ArrayOutput {
  /** True if a part of an element's output is gone, or cannot be read. */
  hasGaps = false;
  private readonly connection: Connection;
  private readonly array: TaskRef;
  private readonly printer: Printer;
  private readonly subscription: { unsubscribe(): void };
  private readonly seen = new Set<string>();
  private readonly queue: EndedElement[] = [];
  /** Set for the final round of reads, which prints whatever it gets instead of trying again. */
  private isLastChance = false;
  private reading = Promise.resolve();
  private timer: Timer | undefined;

  constructor(connection: Connection, array: TaskRef, printer: Printer) {
    this.connection = connection;
    this.array = array;
    this.printer = printer;
    this.subscription = watchTaskEvents(connection, undefined, ({ taskId, state, used }) => {
      if (taskId.startsWith(`${array.taskId}_`) && isFinal(state))
        this.onElementEnded({ taskId, used });
    });
  }

  /**
   * Call after the array has ended. Also prints elements whose events were lost. Returns the ended
   * elements, or none if all succeeded and were printed.
   */
  async finish({ state, array }: TaskView): Promise<readonly TaskView[]> {
    this.subscription.unsubscribe();
    this.flush();
    await this.reading;
    if (state === 'TASK_FINISHED' && this.seen.size === array?.elements) return [];
    const elements: readonly TaskView[] = await listTasks(this.connection, {
      array: this.array.taskId,
      states: finalTaskStates,
    });
    this.isLastChance = true;
    for (const { taskId, attempt } of elements)
      this.onElementEnded({ taskId, used: attempt?.used });
    this.flush();
    await this.reading;
    return elements;
  }

  stop(): void {
    this.subscription.unsubscribe();
    this.timer?.cancel();
    this.queue.length = 0;
  }

  private onElementEnded(element: EndedElement): void {
    if (this.seen.has(element.taskId)) return;
    this.seen.add(element.taskId);
    if (getWrittenStreams(element)?.length === 0) return;
    this.queue.push(element);
    this.timer ??= this.connection.ports.clock.after(BATCH_DELAY_MS, () => this.flush());
  }

  private flush(): void {
    this.timer?.cancel();
    this.timer = undefined;
    this.reading = this.reading.then(() => this.printQueued());
  }

  /** Prints the queued elements in the order in which they ended. */
  private async printQueued(): Promise<void> {
    for (let left = this.queue.length; left > 0; left -= READ_BATCH_SIZE) {
      let turn = Promise.resolve(this.printer.waitForReader());
      for (const element of this.queue.splice(0, READ_BATCH_SIZE)) turn = this.print(element, turn);
      await turn;
    }
  }

  /** Begins to read at once, but prints only after `previous` has resolved. */
  private async print(element: EndedElement, previous: Promise<void>): Promise<void> {
    const { taskId } = element;
    const { printer } = this;
    const turn = new PrintingTurn(previous, () => printer.waitForReader());
    const output = (stream: Stream, bytes: Uint8Array) =>
      turn.print(() => printer.output(stream, bytes), bytes.length);
    const number = formatTaskNumber({ ...this.array, taskId });
    const reportGap = (message: string) => {
      this.hasGaps = true;
      output('stderr', Buffer.from(`${message}\n`));
    };
    const dropped = (stream: Stream, bytes: number) =>
      reportGap(formatDroppedOutput(number, stream, bytes));
    let failure: Error | undefined;
    const missed = (error: Error) => {
      failure = error;
    };
    const streams = getWrittenStreams(element);
    const handlers = { output, waitForReader: turn.waitForReader, missed, dropped };
    await (streams === undefined
      ? followTask(this.connection, taskId, { streams: STREAMS, untilEnd: false }, handlers)
      : readEndedOutput(this.connection, taskId, streams, handlers)
    ).catch(missed);
    // The agent may be restarting. `finish` tries again, unless that would repeat printed output.
    if (failure !== undefined && !this.isLastChance && !turn.hasBegun) {
      this.seen.delete(taskId);
      return previous;
    }
    if (failure !== undefined) reportGap(formatMissedOutput(number, failure));
    await turn.begin();
  }
}

/**
 * Returns the non-empty streams; undefined if the agent reported no sizes, because the element
 * never ran or was lost.
 */
function getWrittenStreams({ used }: EndedElement): readonly Stream[] | undefined {
  if (used?.stdoutBytes === undefined) return undefined;
  return STREAMS.filter((stream) => used[`${stream}Bytes`] !== 0);
}
