/** The port OutputRotation: tells rotator.pl which sandboxes are written to, and what readers have yet to get. */
import { type ChildProcess, spawn } from 'node:child_process';
import { constants, lstatSync } from 'node:fs';
import type { Socket } from 'node:net';
import { join } from 'node:path';
import type { Logger } from '../../../actors/ports/actor.ts';
import type { OutputRotation } from '../../../actors/ports/task-files.ts';
import { diskRoom } from '../host/disk-room.ts';
import { programPath } from '../processes/linux/programs.ts';
import { workDirectory } from '../processes/sandbox/runs.ts';
import { Places } from './places.ts';

const FALLOCATE: Partial<Record<NodeJS.Architecture, number>> = {
  x64: 285,
  ppc64: 309,
  s390x: 314,
};
const FALLOCATE_GENERIC = 47;
const streams = ['stdout', 'stderr'] as const;
type Stream = (typeof streams)[number];
const TICK_MS = 500;
/** With a reader that falls silent: longer than a change of leader. */
const PATIENCE_MS = 15_000;
/** With one that follows: what it prints to may be slow. */
const FOLLOWER_PATIENCE_MS = 120_000;
/** For whoever begins to read when he hears of the end. */
const LATECOMER_MS = 2_000;
/** Of the disk's spare room, for what one stream's readers have yet to get. It shrinks as that grows, so many never fill it. */
const HELD_SHARE = 1 / 4;

export interface RotationOptions {
  readonly sandboxes: string;
  /** Of each stream. */
  readonly keepBytes: number;
  readonly log: Logger;
}

interface Readers extends Record<Stream, Places> {
  patienceMs: number;
}

export class Rotation implements OutputRotation {
  private readonly options: RotationOptions;
  /** `ended`: and has more than is kept, which somebody reads. */
  private readonly watched = new Map<string, 'running' | 'ended'>();
  private readonly readers = new Map<string, Readers>();
  private rotator: ChildProcess | undefined;
  private timer: NodeJS.Timeout | undefined;
  private isClosed = false;

  constructor(options: RotationOptions) {
    this.options = options;
  }

  /** Of a former process of the agent: whoever was reading there will be back. */
  recover(attemptIds: readonly string[]): void {
    for (const attemptId of attemptIds)
      if (streams.some((stream) => this.sizeOf(attemptId, stream) > 0))
        this.expect(attemptId, PATIENCE_MS);
  }

  started(attemptId: string): void {
    this.watched.set(attemptId, 'running');
    this.tell(this.watchOf(attemptId));
  }

  ended(attemptId: string): ReturnType<OutputRotation['ended']> {
    const stdoutBytes = this.sizeOf(attemptId, 'stdout');
    const stderrBytes = this.sizeOf(attemptId, 'stderr');
    if (Math.max(stdoutBytes, stderrBytes) > this.options.keepBytes) {
      this.watched.set(attemptId, 'ended');
      if (!this.readers.has(attemptId)) this.expect(attemptId, LATECOMER_MS);
    } else {
      this.watched.delete(attemptId);
      this.readers.delete(attemptId);
      this.tell(`forget ${attemptId}\n`);
    }
    return { stdoutBytes, stderrBytes };
  }

  followed(attemptId: string): void {
    this.expect(attemptId, FOLLOWER_PATIENCE_MS);
    if (this.watched.has(attemptId)) this.tell(this.holdsOf(attemptId));
  }

  read(attemptId: string, stream: Stream, offset: number): void {
    if (!this.watched.has(attemptId)) return;
    const readers = this.readersOf(attemptId);
    readers[stream].reached(offset, performance.now() + readers.patienceMs);
  }

  /** The rotator goes on for those that run. */
  close(): void {
    this.isClosed = true;
    clearTimeout(this.timer);
    if (this.watched.size === 0) this.rotator?.kill();
    for (const [attemptId, state] of this.watched)
      if (state === 'ended') this.tell(`forget ${attemptId}\n`);
    this.rotator?.stdin?.end();
  }

  private expect(attemptId: string, patienceMs: number): void {
    const readers = this.readersOf(attemptId);
    const nowMs = performance.now();
    readers.patienceMs = Math.max(readers.patienceMs, patienceMs);
    for (const stream of streams)
      if (readers[stream].slowest(nowMs) === undefined)
        readers[stream].reached(0, nowMs + patienceMs);
  }

  private readersOf(attemptId: string): Readers {
    if (!this.readers.has(attemptId))
      this.readers.set(attemptId, {
        stdout: new Places(),
        stderr: new Places(),
        patienceMs: PATIENCE_MS,
      });
    this.arm();
    return this.readers.get(attemptId)!;
  }

  private arm(): void {
    if (!this.isClosed) this.timer ??= setTimeout(() => this.tick(), TICK_MS).unref();
  }

  private tick(): void {
    this.timer = undefined;
    const [nowMs, heldBytes] = [performance.now(), this.heldBytesMax()];
    let lines = '';
    for (const [attemptId, readers] of this.readers) {
      const state = this.watched.get(attemptId);
      if (state !== undefined) lines += this.holdsOf(attemptId, heldBytes);
      if (streams.some((stream) => readers[stream].slowest(nowMs) !== undefined)) continue;
      this.readers.delete(attemptId);
      if (state !== 'ended') continue;
      this.watched.delete(attemptId);
      lines += `finish ${attemptId}\n`;
    }
    if (lines !== '' || this.watched.size > 0) this.tell(lines);
    if (this.readers.size > 0) this.arm();
  }

  private watchOf(attemptId: string): string {
    return `${this.readers.has(attemptId) ? this.holdsOf(attemptId) : ''}watch ${attemptId} ${this.heldBytesMax()}\n`;
  }

  private holdsOf(attemptId: string, heldBytes = this.heldBytesMax()): string {
    const lineOf = (stream: Stream) => {
      const offset = this.readers.get(attemptId)![stream].slowest(performance.now());
      return offset === undefined
        ? `release ${attemptId} ${stream}\n`
        : `hold ${attemptId} ${stream} ${offset} ${heldBytes}\n`;
    };
    return streams.map(lineOf).join('');
  }

  private heldBytesMax(): number {
    try {
      return Math.floor(diskRoom(this.options.sandboxes).spareBytes * HELD_SHARE);
    } catch {
      // The sandboxes are gone, and with them what could be held.
      return 0;
    }
  }

  private sizeOf(attemptId: string, stream: Stream): number {
    const path = `${workDirectory(`${this.options.sandboxes}/${attemptId}`)}/${stream}`;
    try {
      return lstatSync(path, { throwIfNoEntry: false })?.size ?? 0;
    } catch {
      // The task has closed its directory.
      return 0;
    }
  }

  private tell(lines: string): void {
    try {
      if (!this.isClosed) this.rotator ??= this.start();
      this.rotator?.stdin?.write(lines);
    } catch (error) {
      this.lose((error as Error).message);
    }
  }

  private start(): ChildProcess {
    const { sandboxes, keepBytes, log } = this.options;
    const rotator = spawn(programPath('perl'), [join(import.meta.dirname, 'rotator.pl')], {
      cwd: '/',
      detached: true,
      stdio: ['pipe', 'pipe', 'ignore'],
      env: {
        SANDBOXES: sandboxes,
        CLAIM: `${sandboxes}.rotator`,
        OPEN_FLAGS: String(constants.O_NOFOLLOW | constants.O_NONBLOCK),
        KEEP_BYTES: String(keepBytes),
        FALLOCATE: String(FALLOCATE[process.arch] ?? FALLOCATE_GENERIC),
      },
    });
    rotator.on('error', (error) => this.lose(error.message));
    rotator.on('exit', (status, signal) => this.lose(`it ended with ${signal ?? status}`)).unref();
    (rotator.stdout as Socket)
      .unref()
      .on('data', (why) =>
        log.warn('output is not bounded: no holes can be cut into files here', { why: `${why}` }),
      );
    (rotator.stdin as Socket).unref().on('error', () => undefined); // 'exit' follows
    rotator.stdin!.write([...this.watched.keys()].map((id) => this.watchOf(id)).join(''));
    return rotator;
  }

  private lose(why: string): void {
    this.rotator = undefined;
    if (!this.isClosed) this.options.log.warn('the rotator of output is started again', { why });
    this.arm();
  }
}
