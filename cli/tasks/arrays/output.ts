/**
 * What the elements of an array have written: each as a whole, as soon as it has ended, so that lines of different ones
 * do not mix.
 */
import type { Timer } from '../../../actors/ports/actor.ts';
import type { TaskView, Used } from '../../../protocol/tasks/task-api.ts';
import { finalTaskStates, isFinal } from '../../../protocol/tasks/task-states.ts';
import type { Connection } from '../../../runtime/nats/client-connection.ts';
import { listTasks } from '../lookup.ts';
import { droppedText, followTask, readEnded, type Stream, watchTaskEvents } from '../stream.ts';

/** Requests that travel together wake client, NATS, master and agents once. */
const READ_AT_ONCE = 24;
const GATHER_MS = 100;
const STREAMS: readonly Stream[] = ['stdout', 'stderr'];

export type PrintOutput = (stream: Stream, bytes: Uint8Array) => void;

interface Ended {
  readonly taskId: string;
  readonly used: Used | undefined;
}

export class ArrayOutput {
  /** Some element has written more than its agent keeps. */
  hasGaps = false;
  private readonly connection: Connection;
  private readonly arrayId: string;
  private readonly print: PrintOutput;
  private readonly watching: { unsubscribe(): void };
  private readonly seen = new Set<string>();
  private readonly waiting: Ended[] = [];
  private isLastChance = false;
  private reading = Promise.resolve();
  private timer: Timer | undefined;

  constructor(connection: Connection, arrayId: string, print: PrintOutput) {
    this.connection = connection;
    this.arrayId = arrayId;
    this.print = print;
    this.watching = watchTaskEvents(connection, undefined, ({ taskId, state, used }) => {
      if (taskId.startsWith(`${arrayId}_`) && isFinal(state)) this.ended({ taskId, used });
    });
  }

  /** When the array has ended: also what no event has told. Gives its elements, unless all is well with them. */
  async finish({ state, array }: TaskView): Promise<readonly TaskView[]> {
    this.watching.unsubscribe();
    this.readOn();
    await this.reading;
    if (state === 'TASK_FINISHED' && this.seen.size === array?.elements) return [];
    const elements: readonly TaskView[] = await listTasks(this.connection, {
      array: this.arrayId,
      states: finalTaskStates,
    });
    this.isLastChance = true;
    for (const { taskId, attempt } of elements) this.ended({ taskId, used: attempt?.used });
    this.readOn();
    await this.reading;
    return elements;
  }

  stop(): void {
    this.watching.unsubscribe();
    this.timer?.cancel();
    this.waiting.length = 0;
  }

  private ended(element: Ended): void {
    if (this.seen.has(element.taskId)) return;
    this.seen.add(element.taskId);
    if (writtenStreams(element)?.length === 0) return;
    this.waiting.push(element);
    this.timer ??= this.connection.ports.clock.after(GATHER_MS, () => this.readOn());
  }

  private readOn(): void {
    this.timer?.cancel();
    this.timer = undefined;
    this.reading = this.reading.then(() => this.printWaiting());
  }

  /** In the order in which they ended. */
  private async printWaiting(): Promise<void> {
    for (let left = this.waiting.length; left > 0; left -= READ_AT_ONCE)
      for (const pieces of this.waiting.splice(0, READ_AT_ONCE).map((one) => this.read(one)))
        for (const [stream, bytes] of await pieces) this.print(stream, bytes);
  }

  private async read(element: Ended): Promise<[Stream, Uint8Array][]> {
    const { taskId } = element;
    const pieces: [Stream, Uint8Array][] = [];
    const output = (stream: Stream, bytes: Uint8Array) => void pieces.push([stream, bytes]);
    const dropped = (stream: Stream, bytes: number) => {
      this.hasGaps = true;
      output('stderr', Buffer.from(`${droppedText(taskId, stream, bytes)}\n`));
    };
    let isWhole = true;
    const missed = () => {
      isWhole = false;
    };
    const [streams, handlers] = [writtenStreams(element), { output, missed, dropped }];
    await (streams === undefined
      ? followTask(this.connection, taskId, { streams: STREAMS, untilEnd: false }, handlers)
      : readEnded(this.connection, taskId, streams, handlers)
    ).catch(missed);
    if (isWhole || this.isLastChance) return pieces;
    // Its agent may be starting again: `finish` asks again.
    this.seen.delete(taskId);
    return [];
  }
}

/** Undefined where its agent has not counted: it has not run, or was lost. */
function writtenStreams({ used }: Ended): readonly Stream[] | undefined {
  if (used?.stdoutBytes === undefined) return undefined;
  return STREAMS.filter((stream) => used[`${stream}Bytes`] !== 0);
}
