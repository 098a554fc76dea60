/** Random machines pass through the same states in plain XState and in a cluster under faults. */
import { setImmediate as settle } from 'node:timers/promises';
import * as fc from 'fast-check';
import { expect, test } from 'vitest';
import { type AnyActor, createActor, fromPromise } from 'xstate';
import { defineWorkflow, fromFunction } from '#actors/shared/workflows/definition.ts';
import { scaleRuns } from '#tests/long-form.ts';
import { createRandomMachine, EVENT_TYPES, type Pick } from './testing/random-machine.ts';
import { WorkflowCluster } from './testing/workflow-cluster.ts';

const ACTIONS_PER_RUN = 25;

function createPick(seed: number): Pick {
  let state = seed;
  return (bound) => {
    state = (Math.imul(state, 1_664_525) + 1_013_904_223) >>> 0;
    return Math.floor((state / 2 ** 32) * bound);
  };
}

/** Plain XState, whose clock and steps the test controls. */
class Oracle {
  readonly steps = new Map<string, PromiseWithResolvers<number>>();
  readonly actor: AnyActor;
  private readonly timers = new Set<{ run: () => void; dueAtMs: number }>();
  private nowMs = 0;

  constructor(seed: number) {
    const step = fromPromise<number, string>(({ input, signal }) => {
      const outcome = Promise.withResolvers<number>();
      this.steps.set(input, outcome);
      signal.addEventListener('abort', () => this.steps.delete(input));
      return outcome.promise.finally(() => this.steps.delete(input));
    });
    const clock = {
      setTimeout: (run: () => void, delayMs: number) => {
        const timer = { run, dueAtMs: this.nowMs + delayMs };
        this.timers.add(timer);
        return timer;
      },
      clearTimeout: (timer: never) => void this.timers.delete(timer),
    };
    this.actor = createActor(createRandomMachine(createPick(seed), step), { clock }).start();
  }

  /** Fires the next timers, and returns how much time has passed. */
  skipToNextTimer(): number {
    const before = this.nowMs;
    if (this.timers.size > 0) this.nowMs = Math.min(...this.timers.values().map((t) => t.dueAtMs));
    for (const timer of this.timers)
      if (timer.dueAtMs === this.nowMs && this.timers.delete(timer)) timer.run();
    return this.nowMs - before;
  }

  describe() {
    const { value, context, status } = this.actor.getSnapshot();
    const steps = status === 'done' ? [] : [...this.steps.keys()].sort();
    return { status, states: listLeaves(value).sort(), context, steps };
  }
}

function listLeaves(value: string | object): string[] {
  if (typeof value === 'string') return [value];
  return Object.entries(value).flatMap(([key, inner]) => {
    const leaves = listLeaves(inner);
    return leaves.length === 0 ? [key] : leaves.map((leaf) => `${key}.${leaf}`);
  });
}

class Subject extends WorkflowCluster {
  readonly stepWorker = this.addWorker(
    { concurrency: 100, functions: [{ name: 'step' }] },
    { name: 'steps', run: () => undefined },
  );
  readonly workflow;
  readonly taskId;
  worker;

  constructor(seed: number) {
    super();
    this.workflow = defineWorkflow(createRandomMachine(createPick(seed), fromFunction('step')));
    this.worker = this.deploy([this.workflow]);
    this.taskId = this.start('m', 'run');
  }

  /** `act` is cut short by a fault, or none, and then done again as a client would. */
  withFault(pick: Pick, act: () => void, repeat?: () => void): void {
    const fault = pick(8);
    if (fault === 0) this.worker.run = () => undefined;
    act();
    if (fault === 0) {
      this.run(pick(20));
      this.worker.crash();
      this.worker = this.deploy([this.workflow]);
    } else if (fault <= 2) this.changeLeader(pick(12));
    repeat?.();
  }

  describe() {
    const { stepWorker, taskId } = this;
    // A killed step returns a result, of which the machine must not hear.
    for (let round = 0; round < 5; round++) {
      this.run(100);
      for (const [sequence, { taskId }] of stepWorker.running)
        if (stepWorker.aborted.has(sequence)) stepWorker.finish(taskId, { result: '1' });
    }
    const { status, states, context, failure } = this.getRun(taskId);
    const steps = [...stepWorker.running.values()].map(({ input }) => JSON.parse(input!)).sort();
    return { status, states: states.toSorted(), context, steps, failure };
  }
}

async function compare(seed: number): Promise<void> {
  const [oracle, cluster, pick] = [new Oracle(seed), new Subject(seed), createPick(~seed)];
  const { taskId, stepWorker } = cluster;
  for (let action = 0; action < ACTIONS_PER_RUN; action++) {
    await settle();
    const expected = oracle.describe();
    expect(cluster.describe(), `after ${action} actions`).toEqual(expected);
    if (expected.status === 'done') break;
    const kind = pick(4);
    if (kind === 0) {
      const seconds = oracle.skipToNextTimer() / 1000;
      cluster.withFault(pick, () => cluster.ask('workflow.advance', { taskId, seconds }));
    } else if (kind === 1 && expected.steps.length > 0) {
      const input = expected.steps[pick(expected.steps.length)]!;
      const call = stepWorker.running.values().find((one) => one.input === JSON.stringify(input))!;
      const [error, output] = [{ name: 'Error', message: 'failed' }, pick(1000)];
      const hasFailed = pick(3) === 0;
      if (hasFailed) oracle.steps.get(input)!.reject(error);
      else oracle.steps.get(input)!.resolve(output);
      const result = hasFailed ? { outcome: 'failed' as const, error } : { result: `${output}` };
      cluster.withFault(pick, () => stepWorker.finish(call.taskId, result));
    } else {
      const event = { type: EVENT_TYPES[pick(EVENT_TYPES.length)]! };
      const outcome = oracle.actor.getSnapshot().can(event) ? 'taken' : 'ignored';
      oracle.actor.send(event);
      const request = { taskId, event, idempotencyKey: `${action}`, timeoutSeconds: 0 };
      cluster.withFault(
        pick,
        () => cluster.ask('workflow.send', request),
        () => expect(cluster.sendEvent(taskId, event, request.idempotencyKey)).toBe(outcome),
      );
    }
  }
  const started = stepWorker.started.map(({ input }) => input);
  expect(started).toEqual([...new Set(started)]);
}

test('a run has the states, context and steps of plain XState after every trigger', async () => {
  await fc.assert(fc.asyncProperty(fc.noShrink(fc.nat()), compare), {
    numRuns: scaleRuns(160),
  });
});
