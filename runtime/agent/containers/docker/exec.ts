/** Runs an additional command in a running container, like `docker exec`. */

import type { Socket } from 'node:net';
import { PassThrough } from 'node:stream';
import { setTimeout as pause } from 'node:timers/promises';
import type { ExecExit, ExecHandlers, ExecProcess } from '#actors/ports/exec.ts';
import type { LaunchSpec } from '#actors/ports/processes.ts';
import type { TerminalSize } from '#protocol/agents/attachment.ts';
import { anyNumber, flag, nullish, record } from '#protocol/core/checks.ts';
import type { TaskSignal } from '#protocol/tasks/spec/signals.ts';
import { sendSignal } from '../../linux/signals.ts';
import { withInstalledPrograms } from '../../sandbox/source-paths.ts';
import { SANDBOX } from './create-body.ts';
import { type Engine, objectId } from './engine.ts';
import { findMemberList } from './members.ts';

const HEADER_BYTES = 8;
const POLL_MS = 20;
/**
 * Limits the polling for a process to exit: an agent without root cannot kill the processes of
 * another account.
 */
const POLLS_MAX = 500;
/** The same keys as in relay.pl. */
const DETACH_KEYS = 'ctrl-^,ctrl-@,ctrl-_,ctrl-@';
const KILLED = 137;
const execState = record({ Pid: anyNumber, Running: nullish(flag), ExitCode: nullish(anyNumber) });

export class DockerExec implements ExecProcess {
  private readonly engine: Engine;
  private readonly container: string | undefined;
  private readonly handlers: ExecHandlers;
  private readonly input = new PassThrough();
  private size: TerminalSize | undefined;
  private id: string | undefined;
  private socket: Socket | undefined;
  private buffered: Buffer = Buffer.alloc(0);
  private isPaused = false;
  private isDestroyed = false;

  /** `container` is the container's id; undefined if it has exited. */
  constructor(
    engine: Engine,
    container: string | undefined,
    spec: LaunchSpec,
    handlers: ExecHandlers,
  ) {
    this.engine = engine;
    this.container = container;
    this.handlers = handlers;
    this.size = typeof spec.input === 'object' ? spec.input : undefined;
    void this.run(spec)
      .catch(({ message }: Error) => ({ failure: message }))
      .then((end) => {
        this.input.destroy();
        handlers.ended(end);
      });
  }

  get waitingBytes(): number {
    return this.input.writableLength;
  }

  write(bytes: Uint8Array): void {
    if (!this.input.writable) return;
    this.input.write(bytes, () => {
      if (this.waitingBytes === 0 && !this.input.destroyed) this.handlers.drained();
    });
  }

  /**
   * For a terminal, sends Ctrl-D: the engine would treat the end of input as the end of output too.
   */
  end(): void {
    if (this.size === undefined) this.input.end();
    else this.write(Buffer.from('\u0004\u0004'));
  }

  destroy(): void {
    this.isDestroyed = true;
    this.socket?.destroy();
  }

  signal(signal: TaskSignal): void {
    this.signalOnceStarted(signal).catch(() => undefined); // if the engine is down, `run` reports it
  }

  pause(): void {
    this.isPaused = true;
    this.socket?.pause();
  }

  resume(): void {
    this.isPaused = false;
    this.socket?.resume();
  }

  resize(size: TerminalSize): void {
    if (this.size === undefined) return;
    this.size = size;
    if (this.socket !== undefined) void this.sendSize(size);
  }

  private async run(spec: LaunchSpec): Promise<ExecExit> {
    const { argv, input } = spec;
    // Without a PATH of its own, the command inherits the container's.
    const env = 'PATH' in spec.env ? withInstalledPrograms(spec.env, spec, SANDBOX) : spec.env;
    if (this.container === undefined) return { failure: 'the task has ended' };
    const Tty = typeof input === 'object';
    const body = {
      Cmd: argv,
      Env: Object.entries(env).map((pair) => pair.join('=')),
      Tty,
      AttachStdin: input !== undefined,
      AttachStdout: true,
      AttachStderr: true,
      DetachKeys: DETACH_KEYS,
    };
    const route = `POST /containers/${this.container}/exec`;
    this.id = (await this.engine.request(route, { body, reply: record({ Id: objectId }) })).Id;
    // The caller has given up while the engine was creating the command, so we do not start it.
    if (this.isDestroyed) return { exitCode: KILLED };
    const socket = await this.engine.upgrade(`POST /exec/${this.id}/start`, { Tty });
    const closed = new Promise((resolve) => socket.on('close', resolve));
    this.socket = socket.on('error', () => undefined); // 'close' follows
    if (input === undefined) socket.resume();
    else
      socket.on('data', (bytes: Buffer) =>
        Tty ? this.handlers.output('stdout', bytes) : this.demultiplex(bytes),
      );
    if (this.isPaused) socket.pause();
    if (this.isDestroyed) socket.destroy();
    if (this.size !== undefined) await this.sendSize(this.size);
    this.input.pipe(socket);
    await closed;
    return this.awaitEnd();
  }

  /**
   * The streams have closed, because the process has exited or `destroy` was called. The engine has
   * no API to kill an exec process, so we kill its session ourselves. We poll, because the engine
   * reports the exit code only a little later.
   */
  private async awaitEnd(): Promise<ExecExit> {
    for (let polls = 0; polls < POLLS_MAX; polls++) {
      const state = await this.state();
      // The engine no longer knows the command, as when its container has been removed.
      if (state === undefined) return { exitCode: KILLED };
      if (typeof state.ExitCode === 'number') return { exitCode: state.ExitCode };
      this.signalSession(state.Pid, 'SIGKILL');
      await pause(POLL_MS);
    }
    return { failure: 'the command could not be killed; it will end with its container' };
  }

  private async signalOnceStarted(signal: TaskSignal): Promise<void> {
    for (let polls = 0; polls < POLLS_MAX && !this.socket?.destroyed; polls++) {
      const state = this.socket && (await this.state());
      if (state?.Pid && state.ExitCode === null) return this.signalSession(state.Pid, signal);
      await pause(POLL_MS);
    }
  }

  private async state() {
    const state = await this.engine.find(`GET /exec/${this.id}/json`, { reply: execState });
    // Podman reports the exit code 0 for a process that runs.
    return state?.Running ? { ...state, ExitCode: null } : state;
  }

  private signalSession(leader: number, signal: TaskSignal): void {
    for (const { pid, session } of findMemberList(this.container!, leader)?.() ?? [])
      if (session === leader || pid === leader) sendSignal(pid, signal);
  }

  private demultiplex(bytes: Buffer): void {
    this.buffered = Buffer.concat([this.buffered, bytes]);
    while (this.buffered.length >= HEADER_BYTES) {
      const { buffered } = this;
      const end = HEADER_BYTES + buffered.readUInt32BE(4);
      if (buffered.length < end) return;
      this.buffered = buffered.subarray(end);
      this.handlers.output(
        buffered[0] === 1 ? 'stdout' : 'stderr',
        buffered.subarray(HEADER_BYTES, end),
      );
    }
  }

  private async sendSize({ rows, columns }: TerminalSize): Promise<void> {
    const route = `POST /exec/${this.id}/resize?h=${rows}&w=${columns}`;
    await this.engine.request(route).catch(() => undefined); // the process has exited
  }
}
