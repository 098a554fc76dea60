/**
 * The agent's side of an exec command, which runs inside a running task. exec.pl describes the
 * protocol.
 */
import type { Socket } from 'node:net';
import type { ExecExit, ExecHandlers, ExecProcess } from '#actors/ports/exec.ts';
import type { LaunchSpec } from '#actors/ports/processes.ts';
import type { TerminalSize } from '#protocol/agents/attachment.ts';
import type { TaskSignal } from '#protocol/tasks/spec/signals.ts';
import { encodeMessage, forkAs } from '../wrapper/launcher.ts';
import { encodeRequest, type WrapperRequest } from '../wrapper/request.ts';

const HEADER_BYTES = 5;

export interface ExecRequest {
  readonly request: WrapperRequest;
  /** The owner of the command's terminal. */
  readonly uid: number | undefined;
}

export class WrapperExecProcess implements ExecProcess {
  waitingBytes = 0;
  private readonly handlers: ExecHandlers;
  /** Queued input; the first entry is in flight. */
  private readonly input: (Uint8Array | 'end')[] = [];
  private readonly earlySignals = new Set<TaskSignal>();
  private takesInput: boolean;
  private size: TerminalSize | undefined;
  private socket: Socket | undefined;
  private buffered: Buffer = Buffer.alloc(0);
  private result: ExecExit = { failure: 'its wrapper was killed' };
  private isPaused = false;
  private isKilled = false;

  /** If `request` rejects, its error is reported as the command's failure. */
  constructor(request: Promise<ExecRequest>, input: LaunchSpec['input'], handlers: ExecHandlers) {
    this.handlers = handlers;
    this.takesInput = input !== undefined;
    this.start(request, input).catch(({ message }: Error) => handlers.ended({ failure: message }));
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
    // Keep reading from a killed command: little output remains, and the exit status follows it.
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

  private async start(pending: Promise<ExecRequest>, input: LaunchSpec['input']): Promise<void> {
    const { request, uid = '' } = await pending;
    const streams =
      typeof input === 'object'
        ? ['terminal', input.rows, input.columns, uid]
        : [input ? 'pipes' : 'none'];
    const socket = await forkAs(['exec', ...streams.map(String)]);
    this.socket = socket;
    socket.on('data', (bytes: Buffer) => this.onData(bytes));
    socket.on('close', () => this.handlers.ended(this.result));
    socket.write(encodeRequest(request));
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
    if (this.socket?.writable) this.socket.write(encodeMessage(fields));
  }

  private onData(bytes: Buffer): void {
    this.buffered = Buffer.concat([this.buffered, bytes]);
    while (this.buffered.length >= HEADER_BYTES) {
      const { buffered } = this;
      const end = HEADER_BYTES + buffered.readUInt32BE(1);
      if (buffered.length < end) return;
      this.buffered = buffered.subarray(end);
      this.handleReply(buffered.toString('latin1', 0, 1), buffered.subarray(HEADER_BYTES, end));
    }
  }

  private handleReply(letter: string, body: Buffer): void {
    if (letter === 'o' || letter === 'e')
      this.handlers.output(letter === 'o' ? 'stdout' : 'stderr', body);
    else if (letter === 't') this.onInputConsumed();
    else {
      const text = body.toString().trimEnd();
      this.result = letter === 'x' ? { exitCode: Number(text) } : { failure: text };
      this.socket!.destroy();
    }
  }

  private onInputConsumed(): void {
    const taken = this.input.shift();
    if (typeof taken !== 'object') return;
    this.waitingBytes -= taken.length;
    this.sendInput();
    if (this.waitingBytes === 0) this.handlers.drained();
  }
}
