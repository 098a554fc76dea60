/**
 * Records who has got a command's stop signal, so that a restarted agent does not send it again.
 * Many servers take a second signal as an order to abandon their work. The file needs no sync,
 * because the processes do not outlive the page cache.
 */
import { appendFileSync } from 'node:fs';
import { succeeds, tryReadText } from '../../basics/try-read.ts';
import type { ProcessStat } from './proc.ts';

/** `task` stands for a signal whose recipients the agent did not choose one by one. */
type Recipient = ProcessStat | 'task';

export class StopRecord {
  private readonly path: string;
  private readonly keys: Set<string>;

  constructor(path: string) {
    this.path = path;
    this.keys = new Set(readLines(path));
  }

  get isEmpty(): boolean {
    return this.keys.size === 0;
  }

  has(recipient: Recipient): boolean {
    return this.keys.has(toKey(recipient));
  }

  add(recipients: readonly Recipient[]): void {
    const keys = recipients.map(toKey);
    for (const key of keys) this.keys.add(key);
    // A full disk must not keep a server from its signal.
    succeeds(() => appendFileSync(this.path, keys.map((key) => `${key}\n`).join('')));
  }
}

function toKey(recipient: Recipient): string {
  return recipient === 'task' ? recipient : `${recipient.pid} ${recipient.startTime}`;
}

function readLines(path: string): readonly string[] {
  // Usually no stop has begun. After any other error, a second signal is better than none.
  return tryReadText(path, 'latin1')?.split('\n').slice(0, -1) ?? [];
}
