/** A further command inside a task, as the agent sees it: inside.pl says what the two tell each other. */
import type { Socket } from 'node:net';
import type { InsideCommand, InsideEnd, InsideHandlers } from '../../../actors/ports/inside.ts';
import type { LaunchSpec } from '../../../actors/ports/processes.ts';
import type { TerminalSize } from '../../../protocol/agents/attachment.ts';
import type { TaskSignal } from '../../../protocol/tasks/spec/signals.ts';
import { type Order, orderMessageOf } from './wrapper/command.ts';
import { forkAs, messageOf } from './wrapper/launcher.ts';

const HEAD_BYTES = 5;

export interface InsideOrder {
  readonly order: Order;
  /** Whose its terminal is to be. */
  readonly uid: number | undefined;
}

export class InsideProcess implements InsideCommand {
  waitingBytes = 0;
  private readonly handlers: InsideHandlers;
  /** The first one is under way. */
  private readonly input: (Uint8Array | 'end')[] = [];
  private readonly earlySignals = new Set<TaskSignal>();
  private takesInput: boolean;
  private size: TerminalSize | undefined;
  private socket: Socket | undefined;
  private heard: Buffer = Buffer.alloc(0);
  private result: InsideEnd = { failure: 'its wrapper was killed' };
  private isPaused = false;
  private isKilled = false;

  /** Where `order` rejects, that is told as its failure. */
  constructor(order: Promise<InsideOrder>, input: LaunchSpec['input'], handlers: InsideHandlers) {
    this.handlers = handlers;
    this.takesInput = input !== undefined;
    this.start(order, input).catch(({ message }: Error) => handlers.ended({ failure: message }));
  }

  write(bytes: Uint8Array): void {
    if (!this.takesInput || bytes.length === 0) return;
    this.waitingBytes += bytes.length;
    if (this.input.push(bytes) === 1) this.sendInput();
  }

  end(): void {
    if (this.takesInput && this.input.push('end') === 1) this.sendInput();
    this.takesInput = false;
  }

  resize(size: TerminalSize): void {
    this.size = size;
    this.send('size', String(size.rows), String(size.columns));
  }

  signal(signal: TaskSignal): void {
    if (this.socket === undefined) this.earlySignals.add(signal);
    else this.send('signal', signal);
  }

  pause(): void {
    this.isPaused = true;
    // What a killed one has left is little, and its end stands behind it.
    if (!this.isKilled) this.socket?.pause();
  }

  resume(): void {
    this.isPaused = false;
    this.socket?.resume();
  }

  destroy(): void {
    this.isKilled = true;
    this.socket?.resume().end();
  }

  private async start(promised: Promise<InsideOrder>, input: LaunchSpec['input']): Promise<void> {
    const { order, uid = '' } = await promised;
    const streams =
      typeof input === 'object'
        ? ['terminal', input.rows, input.columns, uid]
        : [input ? 'pipes' : 'none'];
    const socket = await forkAs(['inside', ...streams.map(String)]);
    this.socket = socket;
    socket.on('data', (bytes: Buffer) => this.hear(bytes));
    socket.on('close', () => this.handlers.ended(this.result));
    socket.write(orderMessageOf(order));
    if (this.size !== undefined) this.resize(this.size);
    for (const signal of this.earlySignals) this.signal(signal);
    if (this.isPaused) this.pause();
    if (this.isKilled) this.destroy();
    this.sendInput();
  }

  private sendInput(): void {
    const [next] = this.input;
    if (next === 'end') this.send('end');
    else if (next !== undefined) this.send('input', Buffer.from(next).toString('hex'));
  }

  private send(...fields: string[]): void {
    if (this.socket?.writable) this.socket.write(messageOf(fields));
  }

  private hear(bytes: Buffer): void {
    this.heard = Buffer.concat([this.heard, bytes]);
    while (this.heard.length >= HEAD_BYTES) {
      const { heard } = this;
      const end = HEAD_BYTES + heard.readUInt32BE(1);
      if (heard.length < end) return;
      this.heard = heard.subarray(end);
      this.take(heard.toString('latin1', 0, 1), heard.subarray(HEAD_BYTES, end));
    }
  }

  private take(letter: string, body: Buffer): void {
    if (letter === 'o' || letter === 'e')
      this.handlers.output(letter === 'o' ? 'stdout' : 'stderr', body);
    else if (letter === 't') this.inputTaken();
    else {
      const text = body.toString().trimEnd();
      this.result = letter === 'x' ? { exitCode: Number(text) } : { failure: text };
      this.socket!.destroy();
    }
  }

  private inputTaken(): void {
    const taken = this.input.shift();
    if (typeof taken !== 'object') return;
    this.waitingBytes -= taken.length;
    this.sendInput();
    if (this.waitingBytes === 0) this.handlers.drained();
  }
}
