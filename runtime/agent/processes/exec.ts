/**
 * The agent's side of an exec command, which runs inside a running task. exec.pl describes the
 * protocol.
 */
import { once } from 'node:events';
import { closeSync, existsSync, openSync } from 'node:fs';
import { connect, type Socket } from 'node:net';
import type { ExecExit, ExecHandlers, ExecProcess } from '#actors/ports/exec.ts';
import type { LaunchSpec } from '#actors/ports/processes.ts';
import type { Resumption, TerminalSize } from '#protocol/agents/attachment.ts';
import { MesozooError } from '#protocol/core/errors.ts';
import type { TaskSignal } from '#protocol/tasks/spec/signals.ts';
import { getRecordPath } from '../sandbox/layout.ts';
import { encodeMessage, forkAs } from '../wrapper/launcher.ts';
import { encodeRequest, type WrapperRequest } from '../wrapper/request.ts';

const HEADER_BYTES = 5;
/**
 * A resumable command outlives the agent and its client's session. Its wrapper keeps up to 12 MiB
 * of output for a replay, outside the limits of the task, so we bound their number. A further
 * command still runs, but ends with its session.
 */
const RESUMABLE_COMMANDS_PER_CPU = 16;

export interface ExecRequest {
  readonly request: WrapperRequest;
  /** The owner of the command's terminal. */
  readonly uid: number | undefined;
}

/** The task in which a command runs. An error of either function is the command's failure. */
interface ExecTask {
  getRun(): string;
  buildRequest(): Promise<ExecRequest>;
}

export class WrapperExecProcess implements ExecProcess {
  waitingBytes = 0;
  private readonly handlers: ExecHandlers;
  /** Queued input; the first entry is in flight. */
  private readonly input: (Uint8Array | 'end')[] = [];
  private readonly earlySignals = new Set<TaskSignal>();
  private takesInput: boolean;
  private size: TerminalSize | undefined;
  /** Undefined while the wrapper is starting. `start` sends what was requested meanwhile. */
  private socket: Socket | undefined;
  private buffered: Buffer = Buffer.alloc(0);
  private result: ExecExit = { failure: 'its wrapper was killed' };
  private isPaused = false;
  private isKilled = false;
  private isResumable = false;
  private hasEnded = false;
  private isDetached = false;

  constructor(task: ExecTask, spec: LaunchSpec, handlers: ExecHandlers) {
    this.handlers = handlers;
    this.takesInput = spec.input !== undefined;
    this.start(task, spec).catch(({ message }: Error) => handlers.ended({ failure: message }));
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
    this.send('kill');
    this.socket?.resume().end();
  }

  detach(): void {
    this.isDetached = true;
    this.socket?.destroy();
  }

  private async start(task: ExecTask, spec: LaunchSpec): Promise<void> {
    const resumed = spec.resumption && (await resumeWrapper(task.getRun(), spec.resumption));
    const socket = resumed ?? (await startWrapper(await task.buildRequest(), spec));
    this.isResumable = spec.resumption !== undefined;
    this.socket = socket;
    socket.on('data', (bytes: Buffer) => this.onData(bytes));
    socket.on('close', () => this.reportEnd());
    // The caller may have made these requests while the wrapper was starting.
    if (this.size !== undefined) this.resize(this.size);
    for (const signal of this.earlySignals) this.signal(signal);
    if (this.isPaused) this.pause();
    if (this.isKilled) this.destroy();
    else if (this.isDetached) this.detach();
    this.sendInput();
  }

  private reportEnd(): void {
    // A resumable command gets here twice: at its final reply, and when its socket closes.
    if (!this.hasEnded) this.handlers.ended(this.result);
    this.hasEnded = true;
  }

  private sendInput(): void {
    const [next] = this.input;
    if (next === 'end') this.send('end');
    if (typeof next !== 'object' || !this.socket?.writable) return;
    this.send('bytes', String(next.length));
    this.socket.write(next);
  }

  private send(...fields: string[]): void {
    if (this.socket?.writable) this.socket.write(encodeMessage(fields));
  }

  private onData(bytes: Buffer): void {
    this.buffered = this.buffered.length === 0 ? bytes : Buffer.concat([this.buffered, bytes]);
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
      // The wrapper keeps the result until the client has it.
      if (this.isResumable) this.reportEnd();
      else this.socket!.destroy();
    }
  }

  private onInputConsumed(): void {
    const taken = this.input.shift();
    // A terminal's wrapper also confirms `end`, which it writes as Ctrl-D.
    if (typeof taken !== 'object') return;
    this.waitingBytes -= taken.length;
    this.sendInput();
    if (this.waitingBytes === 0) this.handlers.drained();
  }
}

async function startWrapper(
  { request, uid }: ExecRequest,
  { input, resumption, cgroupLimits }: LaunchSpec,
): Promise<Socket> {
  const streams =
    typeof input === 'object'
      ? ['terminal', input.rows, input.columns, uid ?? '']
      : [input ? 'pipes' : 'none'];
  const slots = Math.floor((cgroupLimits?.cpus ?? 1) * RESUMABLE_COMMANDS_PER_CPU);
  const socket = await forkAs(['exec', resumption?.id ?? '', slots, ...streams].map(String));
  socket.write(encodeRequest(request));
  return socket;
}

/** Resolves with undefined if the command has yet to start. */
async function resumeWrapper(
  run: string,
  { id, stdin, stdout, stderr }: Resumption,
): Promise<Socket | undefined> {
  const directory = getRecordPath(run, 'execs');
  if (stdin + stdout + stderr === 0 && !existsSync(`${directory}/${id}`)) return undefined;
  // The whole path may be too long for the address of a socket.
  const descriptor = openSync(directory, 'r');
  try {
    const socket = connect(`/proc/self/fd/${descriptor}/${id}`);
    // 'close' follows every later error.
    socket.on('error', () => undefined);
    await once(socket, 'connect');
    socket.write(encodeMessage([stdin, stdout, stderr].map(String)));
    return socket;
  } catch (cause) {
    const message = `its wrapper was killed, or its job had more than ${RESUMABLE_COMMANDS_PER_CPU} such commands for each cpu`;
    throw new MesozooError('LAUNCH_FAILED', message, { cause });
  } finally {
    closeSync(descriptor);
  }
}
