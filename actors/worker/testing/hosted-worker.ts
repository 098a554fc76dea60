/** Test fixture: a worker on a fake clock, whose functions end when the test says so. */

import type { Assignment, WorkerOrder } from '#protocol/tasks/calls/worker-messages.ts';
import type { FakeClock } from '../../testing/fake-clock.ts';
import { type AbortCause, CallWorker } from '../call-worker.ts';

export const SERVICE_GRACE_MS = 30_000;

export class HostedWorker {
  readonly worker: CallWorker;
  readonly started: number[] = [];
  readonly aborts: [sequence: number, cause: AbortCause][] = [];
  readonly journal = { started: 0, timedOut: [] as number[] };
  acceptances = 0;
  exit: { readonly failure: string | undefined } | undefined;
  onStart: (assignment: Assignment) => void = () => undefined;

  constructor(clock: FakeClock) {
    this.worker = new CallWorker(
      {
        clock,
        recordStarted: (sequence) => {
          this.journal.started = sequence;
        },
        recordTimedOut: (sequence) => this.journal.timedOut.push(sequence),
        start: (assignment) => {
          this.started.push(assignment.sequence);
          this.onStart(assignment);
        },
        abort: (sequence, cause) => this.aborts.push([sequence, cause]),
        requestFlush: () => clock.soon(() => this.worker.flush()),
        onAccepted: () => this.acceptances++,
        exit: (failure) => {
          this.exit ??= { failure };
        },
      },
      { declaration: '{"functions":[]}', graceMs: SERVICE_GRACE_MS },
    );
  }
}

export function createAssignment(sequence: number, fields: Partial<Assignment> = {}): Assignment {
  const call = { taskId: `call-${sequence}`, number: 100 + sequence, attempt: 1, caller: 'anna' };
  return { sequence, ...call, function: 'echo', graceMs: 5000, ...fields };
}

export function createOrder(fields: Partial<WorkerOrder> = {}): WorkerOrder {
  return {
    epoch: 1,
    assignments: [],
    after: 0,
    acknowledged: [],
    oldest: 0,
    aborted: [],
    ...fields,
  };
}
