/**
 * Implements the OutputRotation port: sends rotator.pl the sandboxes to watch. The rotator drops all
 * but the end of their stdout and stderr.
 */

import { type ChildProcess, spawn } from 'node:child_process';
import { constants, lstatSync } from 'node:fs';
import type { Socket } from 'node:net';
import { join } from 'node:path';
import type { Logger } from '#actors/ports/actor.ts';
import type { OutputRotation } from '#actors/ports/task-files.ts';
import { lowerPriority } from '../../basics/cpu-priority.ts';
import { tryRead } from '../../basics/try-read.ts';
import { findProgram } from '../linux/programs.ts';
import { getWorkDirectory } from '../sandbox/layout.ts';

const FALLOCATE: Partial<Record<NodeJS.Architecture, number>> = {
  x64: 285,
  ppc64: 309,
  s390x: 314,
};
const FALLOCATE_GENERIC = 47;
type Stream = 'stdout' | 'stderr';
const RESTART_MS = 500;

export interface RotationOptions {
  readonly sandboxes: string;
  /** The bytes to keep of each stream, by default. */
  readonly keepBytes: number;
  readonly log: Logger;
}

export class OutputRotator implements OutputRotation {
  private readonly options: RotationOptions;
  /** The bytes to keep, by attempt. */
  private readonly watched = new Map<string, number>();
  private rotator: ChildProcess | undefined;
  private timer: NodeJS.Timeout | undefined;
  private isClosed = false;

  constructor(options: RotationOptions) {
    this.options = options;
  }

  start(attemptId: string, keepBytes = this.options.keepBytes): void {
    this.watched.set(attemptId, keepBytes);
    this.send(formatWatch([attemptId, keepBytes]));
  }

  ended(attemptId: string): ReturnType<OutputRotation['ended']> {
    if (this.watched.delete(attemptId)) this.send(`finish ${attemptId}\n`);
    return {
      stdoutBytes: this.getSize(attemptId, 'stdout'),
      stderrBytes: this.getSize(attemptId, 'stderr'),
    };
  }

  /** The rotator keeps running for the attempts that are still alive. */
  close(): void {
    this.isClosed = true;
    clearTimeout(this.timer);
    if (this.watched.size === 0) this.rotator?.kill();
    this.rotator?.stdin?.end();
  }

  private getSize(attemptId: string, stream: Stream): number {
    const path = `${getWorkDirectory(`${this.options.sandboxes}/${attemptId}`)}/${stream}`;
    // The task has made its directory inaccessible.
    return tryRead(() => lstatSync(path, { throwIfNoEntry: false })?.size) ?? 0;
  }

  private send(lines: string): void {
    try {
      if (!this.isClosed) this.rotator ??= this.spawnRotator();
      this.rotator?.stdin?.write(lines);
    } catch (error) {
      this.onRotatorExit((error as Error).message);
    }
  }

  private spawnRotator(): ChildProcess {
    const { sandboxes, log } = this.options;
    const rotator = spawn(findProgram('perl'), [join(import.meta.dirname, 'rotator.pl')], {
      cwd: '/',
      detached: true,
      stdio: ['pipe', 'pipe', 'ignore'],
      env: {
        SANDBOXES: sandboxes,
        CLAIM: `${sandboxes}.rotator`,
        O_NOFOLLOW: String(constants.O_NOFOLLOW),
        FALLOCATE: String(FALLOCATE[process.arch] ?? FALLOCATE_GENERIC),
      },
    });
    lowerPriority(rotator);
    rotator.on('error', (error) => this.onRotatorExit(error.message));
    rotator
      .on('exit', (status, signal) => this.onRotatorExit(`it exited with ${signal ?? status}`))
      .unref();
    (rotator.stdout as Socket).unref().on('data', (reason) =>
      log.warn('task output is not rotated: the file system cannot punch holes', {
        reason: `${reason}`,
      }),
    );
    (rotator.stdin as Socket).unref().on('error', () => undefined); // 'exit' follows
    rotator.stdin!.write([...this.watched].map(formatWatch).join(''));
    return rotator;
  }

  private onRotatorExit(reason: string): void {
    this.rotator = undefined;
    if (this.isClosed) return;
    this.options.log.warn('restarting the output rotator', { reason });
    clearTimeout(this.timer);
    this.timer = setTimeout(() => this.watched.size > 0 && this.send(''), RESTART_MS).unref();
  }
}

function formatWatch([attemptId, keepBytes]: readonly [string, number]): string {
  return `watch ${attemptId} ${keepBytes}\n`;
}
