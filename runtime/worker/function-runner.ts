/** Runs the functions of a worker's calls, each with its context, and with what it prints. */

import { AsyncLocalStorage } from 'node:async_hooks';
import { StringDecoder } from 'node:string_decoder';
import type { AbortCause, CallEnding, CallWorker } from '#actors/worker/call-worker.ts';
import { limits } from '#protocol/core/limits.ts';
import { toExactJson } from '#protocol/tasks/calls/exact-json.ts';
import type { CallContext, FunctionDefinition } from '#protocol/tasks/calls/function-definition.ts';
import type { Assignment } from '#protocol/tasks/calls/worker-messages.ts';
import { describeInvalidInput, describeReturn, describeThrow } from './endings.ts';
import type { Watchdog, WatchedCall } from './watchdog.ts';

type Stream = 'stdout' | 'stderr';

interface Invocation extends WatchedCall {
  /** Created on first use, because that costs more than all the rest of a call. */
  controller: AbortController | undefined;
  /** A character may be split between two writes. */
  decoders: { [Name in Stream]?: StringDecoder } | undefined;
}

export const currentCall = new AsyncLocalStorage<Invocation>();

export class FunctionRunner {
  private readonly functions: ReadonlyMap<string, FunctionDefinition>;
  private readonly worker: Pick<CallWorker, 'end' | 'print' | 'setProgress'>;
  private readonly watchdog: Watchdog;
  private readonly running = new Map<number, Invocation>();

  constructor(
    functions: FunctionRunner['functions'],
    worker: FunctionRunner['worker'],
    watchdog: Watchdog,
  ) {
    this.functions = functions;
    this.worker = worker;
    this.watchdog = watchdog;
  }

  /** Copies what a call writes to the process's stream into the call's output. */
  capture(name: Stream): void {
    const stream = process[name];
    const write = stream.write.bind(stream) as (...args: unknown[]) => boolean;
    stream.write = (chunk: string | Uint8Array, ...rest: unknown[]) => {
      const hasRoom = write(chunk, ...rest);
      const call = currentCall.getStore();
      if (call !== undefined)
        this.worker.print(call.assignment.sequence, name, decode(call, name, chunk, rest[0]));
      return hasRoom;
    };
  }

  start(assignment: Assignment): void {
    const call: Invocation = {
      assignment,
      dueMs: this.watchdog.computeDueMs(assignment),
      controller: undefined,
      decoders: undefined,
    };
    this.running.set(assignment.sequence, call);
    this.watchdog.setRunning(this.running.size);
    this.watchdog.enter(call);
    const ending = currentCall.run(call, () => this.invoke(call));
    this.watchdog.leave();
    void ending.then((settled) => this.end(call, settled));
  }

  abort(sequence: number, cause: AbortCause): void {
    const call = this.running.get(sequence)!;
    const reason =
      cause === 'timedOut'
        ? new DOMException('the call has reached its time limit', 'TimeoutError')
        : new DOMException('the call was killed', 'AbortError');
    call.controller ??= new AbortController();
    // What the signal's listeners print belongs to the call too.
    this.watchdog.enter(call);
    currentCall.run(call, () => call.controller!.abort(reason));
    this.watchdog.leave();
  }

  private async invoke(call: Invocation): Promise<CallEnding> {
    const { function: name, input: json } = call.assignment;
    try {
      const definition = this.functions.get(name)!;
      let input: unknown = json === undefined ? undefined : JSON.parse(json);
      if (definition.input !== undefined) {
        const pending = definition.input['~standard'].validate(input);
        const validation = isThenable(pending) ? await pending : pending;
        if (validation.issues) return describeInvalidInput(validation.issues);
        input = validation.value;
      }
      const returned = definition.run(input, this.createContext(call));
      // Encoded at once if it can be: the next call may change a value that this one has returned.
      return describeReturn(isThenable(returned) ? await returned : returned);
    } catch (error) {
      return describeThrow(error);
    }
  }

  private end(call: Invocation, ending: CallEnding): void {
    const { sequence } = call.assignment;
    // Timers and sockets that the function has left behind keep its context.
    call.dueMs = Number.POSITIVE_INFINITY;
    this.running.delete(sequence);
    this.watchdog.setRunning(this.running.size);
    this.worker.end(sequence, ending);
  }

  private createContext(call: Invocation): CallContext {
    const { sequence, taskId, number, attempt, caller, traceparent, tracestate } = call.assignment;
    const progress = (value: unknown) => {
      const json = toExactJson(value, 'the progress', limits.callProgressBytes);
      this.worker.setProgress(sequence, json ?? 'null');
    };
    return {
      taskId,
      number,
      attempt,
      caller,
      traceparent,
      tracestate,
      progress,
      get signal() {
        call.controller ??= new AbortController();
        return call.controller.signal;
      },
    };
  }
}

function isThenable(value: unknown): value is PromiseLike<unknown> {
  return typeof (value as PromiseLike<unknown> | null | undefined)?.then === 'function';
}

function decode(call: Invocation, name: Stream, chunk: string | Uint8Array, encoding: unknown) {
  if (typeof chunk === 'string' && typeof encoding !== 'string') return chunk;
  call.decoders ??= {};
  call.decoders[name] ??= new StringDecoder();
  const bytes = typeof chunk === 'string' ? Buffer.from(chunk, encoding as BufferEncoding) : chunk;
  return call.decoders[name].write(bytes);
}
