/**
 * The record of a soak run: one file of JSON lines outside the cluster, to which the runner, the
 * clients and the tasks append. The checks and the report read nothing else about the past.
 */
import { appendFileSync, closeSync, fstatSync, openSync, readSync } from 'node:fs';
import { join } from 'node:path';

/** The host that keeps its processes longest. Only there are garbage collections forced. */
export const PROBED_HOST = 'a';
export const workloads = ['write', 'task', 'lock', 'response', 'order'] as const;
export type Workload = (typeof workloads)[number];

export interface Entries {
  start: { seed: string; version: string };
  /** An acknowledged znode. */
  write: { host: string; name: string };
  /** An acknowledged submission. */
  task: { host: string; key: string; taskId: string; mayRetry: boolean };
  /** A period in which a client was told that it held the lock, on the monotonic clock. */
  lock: { host: string; token: number; fromMs: number; toMs: number };
  /** A correct response of the service. */
  response: { host: string };
  /** An order that the example stack has acknowledged. */
  order: { host: string; id: string };
  /** The period from the start of a fault that may fail orders until the recovery from it. */
  disruption: { step: string; fromMs: number };
  /** An order that was not shipped exactly once by the end of the run. */
  irregular: { id: string; shipments: number; step: string };
  /** A request that failed or timed out. */
  error: { host: string; workload: Workload; message: string };
  /** Written by a task's own process. */
  run: { key: string; taskId: string; attemptId: string };
  /** A task that was lost or has failed, when a check first saw it. */
  unsuccessful: { taskId: string; state: string; reason?: string; message?: string; step: string };
  /** `memoryMiB` is resident; `liveMiB` has survived a full garbage collection. */
  process: {
    host: string;
    name: string;
    pid: number;
    memoryMiB: number;
    liveMiB?: number | undefined;
    descriptors: number;
  };
  disk: { host: string; name: string; diskMiB: number };
  step: { name: string; detail: string; fromMs: number; recoveryMs: number; problems: string[] };
}
export type Entry<Kind extends keyof Entries> = Entries[Kind] & { atMs: number };
export type History = { [Kind in keyof Entries]: Entry<Kind>[] };

export function createHistory(): History {
  const kinds = [
    ...workloads,
    'start',
    'disruption',
    'irregular',
    'error',
    'run',
    'unsuccessful',
    'process',
    'disk',
    'step',
  ];
  return Object.fromEntries(kinds.map((kind) => [kind, []])) as unknown as History;
}

export class Journal {
  readonly file: string;
  private readonly history = createHistory();
  private offset = 0;

  constructor(directory: string) {
    this.file = join(directory, 'journal.jsonl');
  }

  append<Kind extends keyof Entries>(kind: Kind, entry: Entries[Kind]): void {
    appendFileSync(this.file, `${JSON.stringify({ kind, atMs: Date.now(), ...entry })}\n`);
  }

  /** Returns all complete entries so far. Later calls extend the same object. */
  read(): History {
    const descriptor = openSync(this.file, 'r');
    const bytes = Buffer.alloc(fstatSync(descriptor).size - this.offset);
    readSync(descriptor, bytes, { position: this.offset });
    closeSync(descriptor);
    this.offset += bytes.lastIndexOf('\n') + 1;
    for (const line of bytes.toString().split('\n').slice(0, -1)) {
      const entry = JSON.parse(line);
      this.history[entry.kind as keyof Entries].push(entry);
    }
    return this.history;
  }
}
