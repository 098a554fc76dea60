/**
 * Writes log lines without blocking the event loop (docs/design/hosts.md#logs). Lines wait in a
 * bounded queue, which drops its oldest, so that the last line of a process is never the one that
 * does not fit.
 *
 * One file operation runs at a time, so a stalled disk occupies one thread of libuv's pool. A pipe
 * gets non-blocking writes instead, because Node cannot exit while a thread waits for its reader.
 */
import fs, { type Stats } from 'node:fs';
import { dirname } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import { promisify } from 'node:util';
import type { LogLosses } from '#protocol/cluster/log-api.ts';
import { LOG_BYTES_MAX, openLog, rotateLog } from './log-file.ts';

export const QUEUED_CHARACTERS_MAX = 2 * 1024 * 1024;
const FULL_PIPE_RETRY_MS = 10;
const FAILURE_RETRY_MS = 500;
/** How long an exiting process waits for the reader of a full pipe. */
const EXIT_TIMEOUT_MS = 2000;
const STDERR = 2;
const { O_APPEND, O_CREAT, O_NOCTTY, O_NONBLOCK, O_WRONLY } = fs.constants;
const OPEN_FLAGS = O_WRONLY | O_APPEND | O_CREAT | O_NONBLOCK | O_NOCTTY;

const close = promisify(fs.close);
const fstat = promisify(fs.fstat);
const ftruncate = promisify(fs.ftruncate);
const open = promisify(fs.open);
const writeFile = promisify(fs.writeFile);

/** Dropped lines that the log does not mention yet. `code` is the system's error, or `STALLED`. */
interface Gap {
  readonly count: number;
  readonly code: string;
}

let droppedLinesTotal = 0;

/** Counts for all loggers of this process. */
export function countDroppedLines(): number {
  return droppedLinesTotal;
}

export class LogWriter {
  private readonly path: string | undefined;
  private readonly formatGap: (gap: Gap) => string;
  private descriptor: number | undefined;
  private readonly queue: string[] = [];
  private queuedCharacters = 0;
  /** What has left the queue, but did not fit into the pipe yet. */
  private unsent = Buffer.alloc(0);
  /** The file's size before the write or rotation that is in progress. */
  private sizeBeforeBytes: number | undefined;
  private isDraining = false;
  private droppedLines = 0;
  private reportedLines = 0;
  private writeError: string | undefined;

  /** Without `path`, it writes to stderr. */
  constructor(path: string | undefined, formatGap: (gap: Gap) => string) {
    this.path = path;
    this.formatGap = formatGap;
  }

  write(line: string): void {
    while (this.queuedCharacters >= QUEUED_CHARACTERS_MAX) {
      this.queuedCharacters -= this.queue.shift()!.length;
      this.recordDropped(1, 'STALLED');
    }
    this.queue.push(line);
    this.queuedCharacters += line.length;
    if (!this.isDraining) void this.drain();
  }

  getLosses(): LogLosses {
    const { droppedLines, writeError } = this;
    return { droppedLines, ...(writeError !== undefined && { writeError }) };
  }

  private recordDropped(count: number, code: string): void {
    this.droppedLines += count;
    droppedLinesTotal += count;
    this.writeError = code;
  }

  /** Empties the queue, and returns its lines after the report of those that were dropped. */
  private takeText(): string {
    const count = this.droppedLines - this.reportedLines;
    const report = count === 0 ? '' : this.formatGap({ count, code: this.writeError! });
    this.reportedLines = this.droppedLines;
    this.queuedCharacters = 0;
    return report + this.queue.splice(0).join('');
  }

  private async drain(): Promise<void> {
    const onExit = () => this.flushAtExit();
    this.isDraining = true;
    process.on('exit', onExit);
    while (this.queue.length > 0 || this.writeError !== undefined) {
      const { reportedLines } = this;
      let takenLines = 0;
      try {
        const stats = await this.prepareDestination();
        takenLines = this.queue.length;
        if (stats.isFile()) await this.appendToFile(this.takeText(), stats.size);
        else await this.sendToPipe(this.takeText());
        if (this.reportedLines === this.droppedLines) this.writeError = undefined;
      } catch (error) {
        // The destination has failed, as on a full disk or a closed pipe. We drop all waiting
        // lines, and keep trying to write the report of their number.
        const { code } = error as NodeJS.ErrnoException;
        this.recordDropped(takenLines + this.queue.splice(0).length, String(code));
        this.queuedCharacters = 0;
        this.unsent = Buffer.alloc(0);
        this.reportedLines = reportedLines;
        await sleep(FAILURE_RETRY_MS, undefined, { ref: false });
      }
    }
    process.off('exit', onExit);
    this.isDraining = false;
  }

  /** Opens the destination. A file is rotated if it is full, and created again if it is gone. */
  private async prepareDestination(): Promise<Stats> {
    const { path } = this;
    this.descriptor ??= path === undefined ? openStderr() : await openFile(path);
    const { descriptor } = this;
    const stats = await fstat(descriptor);
    if (path === undefined || !stats.isFile()) return stats;
    if (stats.nlink > 0 && stats.size < LOG_BYTES_MAX) return stats;
    // A file that was deleted to make room keeps its blocks while stderr refers to it.
    if (stats.nlink === 0) await ftruncate(descriptor);
    this.sizeBeforeBytes = stats.size;
    await rotateLog(path);
    this.sizeBeforeBytes = undefined;
    this.descriptor = await openFile(path);
    await close(descriptor);
    return fstat(this.descriptor);
  }

  private async appendToFile(text: string, sizeBytes: number): Promise<void> {
    this.sizeBeforeBytes = sizeBytes;
    try {
      await writeFile(this.descriptor!, text);
    } catch (error) {
      // Removes half a line. Other processes may share a redirected stderr.
      if (this.path !== undefined) await ftruncate(this.descriptor!, sizeBytes);
      throw error;
    } finally {
      this.sizeBeforeBytes = undefined;
    }
  }

  private async sendToPipe(text: string): Promise<void> {
    this.unsent = Buffer.from(text);
    while (!this.writeUnsent()) await sleep(FULL_PIPE_RETRY_MS, undefined, { ref: false });
  }

  /** Returns whether all of it was written. */
  private writeUnsent(): boolean {
    try {
      this.unsent = this.unsent.subarray(fs.writeSync(this.descriptor!, this.unsent));
    } catch (error) {
      if ((error as NodeJS.ErrnoException).code !== 'EAGAIN') throw error;
    }
    return this.unsent.length === 0;
  }

  /** Synchronous, because nothing else may run after a crash. */
  private flushAtExit(): void {
    const { path } = this;
    try {
      this.descriptor ??= path === undefined ? openStderr() : openLog(path, OPEN_FLAGS);
      // A write or rotation may be in progress in the thread pool, and our last lines must follow
      // it. No callback runs any more, so only the file's size shows that the thread has done its
      // part.
      blockUntil(() => fs.fstatSync(this.descriptor!).size !== this.sizeBeforeBytes);
      this.unsent = Buffer.concat([this.unsent, Buffer.from(this.takeText())]);
      blockUntil(() => this.writeUnsent());
    } catch {
      // The exit code still reports the cause.
    }
  }
}

async function openFile(path: string): Promise<number> {
  await fs.promises.mkdir(dirname(path), { recursive: true, mode: 0o700 });
  return open(path, OPEN_FLAGS, 0o600);
}

/** Opens a pipe or terminal again, because any process that shares it can make stderr blocking. */
function openStderr(): number {
  if (fs.fstatSync(STDERR).isFile()) return STDERR;
  try {
    return fs.openSync(`/proc/self/fd/${STDERR}`, OPEN_FLAGS);
  } catch {
    // A socket, or another account's pipe. Node makes it non-blocking when it creates the stream.
    return process.stderr.fd;
  }
}

function blockUntil(isDone: () => boolean): void {
  const deadlineMs = performance.now() + EXIT_TIMEOUT_MS;
  while (!isDone() && performance.now() < deadlineMs)
    Atomics.wait(new Int32Array(new SharedArrayBuffer(4)), 0, 0, FULL_PIPE_RETRY_MS);
}
