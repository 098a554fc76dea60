/**
 * How the latest workers of this agent have ended. A master that has given a worker's task up
 * ignores its last status and has us forget its attempt, and only then asks for the end of its calls
 * (docs/design/calls.md#the-end-of-a-worker). So an end outlasts its attempt, and our restart.
 */
import type { AttemptId } from '#protocol/core/ids.ts';
import { limits } from '#protocol/core/limits.ts';
import type { WorkerEnd } from '#protocol/tasks/calls/worker-messages.ts';
import { BoundedMap } from '../../shared/bounded-map.ts';
import { toWorkerEnd } from '../../shared/worker-end.ts';
import type { Journal } from '../checkpoint/journal.ts';
import type { JournalRecord } from '../checkpoint/records.ts';
import type { Status } from '../model/status.ts';

export class WorkerEnds {
  private readonly journal: Journal;
  /** No more workers can end while no master hears of it. */
  private readonly ends = new BoundedMap<AttemptId, WorkerEnd>(limits.attemptsPerAgent);

  constructor(journal: Journal) {
    this.journal = journal;
  }

  get(attemptId: AttemptId): WorkerEnd | undefined {
    return this.ends.get(attemptId);
  }

  /** Call before the terminal update is created, so that no torn write leaves only that. */
  add(attemptId: AttemptId, status: Status): void {
    // After a crash that has lost the update, we see the same exit again, and know less about it.
    if (this.ends.has(attemptId)) return;
    const end = toWorkerEnd(status);
    this.ends.set(attemptId, end);
    // An abandoned attempt has no update that would have this written.
    this.journal.add({ kind: 'workerEnded', attemptId, end }, () => undefined);
  }

  restore(ends: ReadonlyMap<AttemptId, WorkerEnd>): void {
    for (const [attemptId, end] of ends) this.ends.set(attemptId, end);
  }

  *records(): Iterable<JournalRecord> {
    for (const [attemptId, end] of this.ends) yield { kind: 'workerEnded', attemptId, end };
  }
}
