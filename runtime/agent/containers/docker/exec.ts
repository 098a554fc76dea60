/** A further command in a running container, as `docker exec` starts one. */

import type { Socket } from 'node:net';
import { PassThrough } from 'node:stream';
import { setTimeout as pause } from 'node:timers/promises';
import type { InsideCommand, InsideEnd, InsideHandlers } from '../../../../actors/ports/inside.ts';
import type { LaunchSpec } from '../../../../actors/ports/processes.ts';
import type { TerminalSize } from '../../../../protocol/agents/attachment.ts';
import type { TaskSignal } from '../../../../protocol/tasks/spec/signals.ts';
import { sendSignal } from '../../processes/linux/signals.ts';
import type { Engine } from './engine.ts';
import { listOfMembers, membersIn } from './members.ts';

const HEAD_BYTES = 8;
const LOOK_MS = 20;
/** Looks at one that is to be gone: what runs as another account cannot be killed by an agent without root. */
const LOOKS_MAX = 500;
/** As in relay.pl. */
const DETACH_KEYS = 'ctrl-^,ctrl-@,ctrl-_,ctrl-@';
const KILLED = 137;

export class Exec implements InsideCommand {
  private readonly engine: Engine;
  private readonly container: string | undefined;
  private readonly handlers: InsideHandlers;
  private readonly input = new PassThrough();
  private size: TerminalSize | undefined;
  private id: string | undefined;
  private socket: Socket | undefined;
  private heard: Buffer = Buffer.alloc(0);
  private isPaused = false;
  private isDestroyed = false;

  /** `container`: its id; undefined where it has ended. */
  constructor(
    engine: Engine,
    container: string | undefined,
    spec: LaunchSpec,
    handlers: InsideHandlers,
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

  /** The engine would take the end of a terminal's input for the end of its output too: Ctrl-D is typed instead. */
  end(): void {
    if (this.size === undefined) this.input.end();
    else this.write(Buffer.from('\u0004\u0004'));
  }

  destroy(): void {
    this.isDestroyed = true;
    this.socket?.destroy();
  }

  signal(signal: TaskSignal): void {
    this.signalOnceStarted(signal).catch(() => undefined); // without the engine, `run` fails too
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
    if (this.socket !== undefined) void this.tellSize(size);
  }

  private async run({ argv, env, input }: LaunchSpec): Promise<InsideEnd> {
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
    this.id = (await this.engine.ask<{ Id: string }>(route, { body })).Id;
    if (this.isDestroyed) return { exitCode: KILLED };
    const socket = await this.engine.takeOver(`POST /exec/${this.id}/start`, { Tty });
    const closed = new Promise((resolve) => socket.on('close', resolve));
    this.socket = socket.on('error', () => undefined); // 'close' follows
    if (input === undefined) socket.resume();
    else
      socket.on('data', (bytes: Buffer) =>
        Tty ? this.handlers.output('stdout', bytes) : this.hear(bytes),
      );
    if (this.isPaused) socket.pause();
    if (this.isDestroyed) socket.destroy();
    if (this.size !== undefined) await this.tellSize(this.size);
    this.input.pipe(socket);
    await closed;
    return this.awaitEnd();
  }

  /** The engine has no call that kills it, and tells the end a moment after the streams have closed. */
  private async awaitEnd(): Promise<InsideEnd> {
    for (let looks = 0; looks < LOOKS_MAX; looks++) {
      const state = await this.state();
      if (state === undefined) return { exitCode: KILLED };
      if (state.ExitCode !== null) return { exitCode: state.ExitCode };
      this.signalSession(state.Pid, 'SIGKILL');
      await pause(LOOK_MS);
    }
    return { failure: 'the command could not be ended: it ends with its container' };
  }

  private async signalOnceStarted(signal: TaskSignal): Promise<void> {
    for (let looks = 0; looks < LOOKS_MAX && !this.socket?.destroyed; looks++) {
      const state = this.socket && (await this.state());
      if (state?.Pid && state.ExitCode === null) return this.signalSession(state.Pid, signal);
      await pause(LOOK_MS);
    }
  }

  private state() {
    return this.engine.find<{ Pid: number; ExitCode: number | null }>(`GET /exec/${this.id}/json`);
  }

  private signalSession(leader: number, signal: TaskSignal): void {
    for (const { pid, session } of membersIn(listOfMembers(this.container!, leader)))
      if (session === leader || pid === leader) sendSignal(pid, signal);
  }

  private hear(bytes: Buffer): void {
    this.heard = Buffer.concat([this.heard, bytes]);
    while (this.heard.length >= HEAD_BYTES) {
      const { heard } = this;
      const end = HEAD_BYTES + heard.readUInt32BE(4);
      if (heard.length < end) return;
      this.heard = heard.subarray(end);
      this.handlers.output(heard[0] === 1 ? 'stdout' : 'stderr', heard.subarray(HEAD_BYTES, end));
    }
  }

  private async tellSize({ rows, columns }: TerminalSize): Promise<void> {
    const route = `POST /exec/${this.id}/resize?h=${rows}&w=${columns}`;
    await this.engine.ask(route).catch(() => undefined); // it has ended
  }
}
