import * as fc from 'fast-check';
import { expect, test } from 'vitest';
import { pack, unpack } from '#protocol/core/codec.ts';
import type { AttemptId } from '#protocol/core/ids.ts';
import { limits } from '#protocol/core/limits.ts';
import type { WorkerOrder, WorkerReport } from '#protocol/tasks/calls/worker-messages.ts';
import type { Pipe, PipeHandlers } from '../../ports/processes.ts';
import { encodeFrame, WorkerFrameReader } from '../../shared/worker-frames.ts';
import { FakeClock } from '../../testing/fake-clock.ts';
import { silentLog } from '../../testing/silent-log.ts';
import { createAssignment, createOrder, HostedWorker } from '../../worker/testing/hosted-worker.ts';
import { CallRelay, ENDED_KEPT_MS } from './call-relay.ts';
import { KEPT_BYTES_MAX, UNREAD_BYTES_MAX } from './worker-link.ts';

const attemptId = 'worker-0.1' as AttemptId;

class FakePipe implements Pipe {
  readonly handlers: PipeHandlers;
  readonly orders: WorkerOrder[] = [];
  waitingBytes = 0;
  isPaused = false;
  isClosed = false;
  private readonly reader = new WorkerFrameReader();

  constructor(handlers: PipeHandlers) {
    this.handlers = handlers;
  }

  write(bytes: Uint8Array): void {
    for (const payload of this.reader.push(bytes)!)
      this.orders.push(unpack(payload) as WorkerOrder);
  }

  readonly end = () => undefined;

  destroy(): void {
    if (this.isClosed) return;
    this.isClosed = true;
    this.handlers.closed();
  }

  pause(): void {
    this.isPaused = true;
  }

  resume(): void {
    this.isPaused = false;
  }
}

class Agent {
  readonly clock = new FakeClock();
  readonly pipes: FakePipe[] = [];
  readonly sent: WorkerReport[] = [];
  isLive = true;
  onConnect: (pipe: FakePipe) => void = () => undefined;
  relay = this.createRelay();

  get pipe(): FakePipe {
    return this.pipes.at(-1)!;
  }

  createRelay(): CallRelay {
    return new CallRelay({
      clock: this.clock,
      log: silentLog,
      isLive: () => this.isLive,
      getEnd: () => undefined,
      connect: (_, handlers) => {
        this.pipes.push(new FakePipe(handlers));
        this.onConnect(this.pipe);
        return this.pipe;
      },
      send: (_, report) => this.sent.push(report),
    });
  }

  order(fields: Partial<WorkerOrder> = {}): void {
    this.relay.receive({ attemptId, ...createOrder(fields) } as never);
  }

  report(sequences: number[], fields: object = {}): void {
    const results = sequences.map((sequence) => ({ ...toResult(sequence), ...fields }));
    this.pipe.handlers.data(encodeFrame({ results, updates: [] }));
  }

  endAttempt(): void {
    this.isLive = false;
    this.relay.onAttemptEnded(attemptId);
  }

  takeSequences(): number[] {
    return this.sent.splice(0).flatMap(({ results }) => results.map(({ sequence }) => sequence));
  }
}

function toResult(sequence: number) {
  return { sequence, outcome: 'finished', startedAtMs: 0, durationMs: 0 };
}

function connect(): Agent {
  const agent = new Agent();
  agent.order();
  return agent;
}

test('a poll resends the results that have been unacknowledged for a second', () => {
  const agent = connect();
  agent.report([1, 2, 3]);
  agent.order({ isPoll: true });
  expect(agent.takeSequences()).toEqual([1, 2, 3]);
  agent.clock.advance(1000);
  agent.report([4]);
  agent.order({ isPoll: true, acknowledged: [3], oldest: 2 });
  expect(agent.takeSequences()).toEqual([4, 2]);
  expect(agent.pipes).toHaveLength(1);
  expect(agent.pipe.orders).toHaveLength(3);
});

test('the end of a worker is reported once its socket is drained, with its results until they expire', () => {
  const agent = connect();
  agent.endAttempt();
  agent.order({ isPoll: true });
  agent.report([1, 2]);
  expect(agent.sent.splice(0).map(({ isEnded }) => isEnded)).toEqual([undefined]);
  agent.pipe.handlers.ended();
  agent.order({ acknowledged: [1] });
  agent.clock.advance(ENDED_KEPT_MS);
  agent.order();
  expect(agent.sent).toEqual(
    [[1, 2], [2], []].map((kept) => ({ results: kept.map(toResult), updates: [], isEnded: true })),
  );
});

test('it stops reading while it keeps too much, and its reports fit into messages', () => {
  const agent = connect();
  const result = 'x'.repeat(limits.callResultBytes);
  let count = 0;
  while (!agent.pipe.isPaused) agent.report([++count], { result });
  expect(count).toBe(KEPT_BYTES_MAX / limits.callResultBytes);
  agent.order({ acknowledged: [1] });
  expect(agent.pipe.isPaused).toBe(false);
  agent.sent.length = 0;
  agent.endAttempt();
  agent.pipe.destroy();
  expect(agent.sent.findIndex(({ isEnded }) => isEnded)).toBe(count - 2);
  for (const report of agent.sent) expect(pack(report).length).toBeLessThan(limits.pageBytes);
});

test('it paces a worker that floods it, and drops the orders of one that does not read', () => {
  const agent = connect();
  for (let count = 0; count < 3000; count++) agent.report([]);
  expect(agent.pipe.isPaused).toBe(true);
  agent.clock.advance(1000);
  expect(agent.pipe.isPaused).toBe(false);
  agent.pipe.waitingBytes = UNREAD_BYTES_MAX + 1;
  agent.order();
  expect(agent.pipe.orders).toHaveLength(1);
});

test('a worker can set only the fields of a report', () => {
  const agent = connect();
  const results = [{ ...toResult(1), extra: 1 }];
  const report = { results, updates: [], isEnded: true, type: 'status', attemptId: 'other' };
  agent.pipe.handlers.data(encodeFrame(report));
  expect(agent.sent).toEqual([{ results: [toResult(1)], updates: [] }]);
});

test.each([
  ['a frame that is too long', Uint8Array.of(255, 0, 0, 0)],
  ['no MessagePack', Uint8Array.of(0, 0, 0, 1, 0xde)],
  ['an invalid field', encodeFrame({ results: [toResult(0)], updates: [] })],
  [
    'a result that fits into no message',
    encodeFrame({ results: [{ ...toResult(1), result: '€'.repeat(200_000) }], updates: [] }),
  ],
])('%s closes the connection, and the next order opens another', (_, bytes) => {
  const agent = connect();
  agent.pipe.handlers.data(bytes);
  expect([agent.pipe.isClosed, agent.sent]).toEqual([true, []]);
  agent.order();
  expect(agent.pipes).toHaveLength(2);
});

const steps = ['assign', 'poll', 'order', 'report', 'read', 'write', 'finish', 'restart'] as const;
const step = fc.record({
  kind: fc.constantFrom(...steps, 'order', 'report', 'read', 'write'),
  /** Chooses a message, a call or a number of bytes. */
  choice: fc.nat(200),
  fault: fc.constantFrom('none', 'none', 'lose', 'repeat'),
});

/** A real worker behind the relay, and a master that follows the protocol. */
class Path extends Agent {
  readonly hosted = new HostedWorker(this.clock);
  readonly ordersInFlight: WorkerOrder[] = [];
  readonly running: number[] = [];
  readonly open = new Set<number>();
  readonly results = new Map<number, string | undefined>();
  assigned = 0;
  private received = 0;
  private unread = Buffer.alloc(0);

  constructor() {
    super();
    this.hosted.onStart = ({ sequence }) => this.running.push(sequence);
    this.onConnect = () => {
      this.unread = Buffer.alloc(0);
      const send = (report: WorkerReport) => {
        this.unread = Buffer.concat([this.unread, encodeFrame(report)]);
      };
      this.hosted.worker.setConnection({ send, isCongested: () => false });
    };
  }

  perform(kind: (typeof steps)[number], choice = 0, fault = 'none'): void {
    const pick = <Item>(items: Item[]) => {
      const at = choice % Math.max(1, items.length);
      const picked = fault === 'repeat' ? items.slice(at, at + 1) : items.splice(at, 1);
      return fault === 'lose' ? [] : picked;
    };
    const isConnected = this.pipes.length > 0 && !this.pipe.isClosed;
    if (kind === 'assign') {
      this.open.add(++this.assigned);
      this.issue({ assignments: [createAssignment(this.assigned)], after: this.assigned - 1 });
    } else if (kind === 'poll') {
      this.clock.advance(1000);
      const lacking = [...this.open].filter((sequence) => sequence > this.received);
      const assignments = lacking.map((sequence) => createAssignment(sequence));
      this.issue({ assignments, after: this.received, isPoll: true });
    } else if (kind === 'order') for (const order of pick(this.ordersInFlight)) this.order(order);
    else if (kind === 'report') for (const report of pick(this.sent)) this.commit(report);
    else if (kind === 'read' && isConnected)
      for (const order of this.pipe.orders.splice(0)) this.hosted.worker.receive(order);
    else if (kind === 'write' && isConnected) {
      this.pipe.handlers.data(this.unread.subarray(0, choice));
      this.unread = this.unread.subarray(choice);
    } else if (kind === 'finish')
      for (const sequence of this.running.splice(choice % Math.max(1, this.running.length), 1))
        this.hosted.worker.end(sequence, { outcome: 'finished', result: `${sequence}` });
    else if (kind === 'restart') {
      this.relay.stop();
      this.relay = this.createRelay();
    }
    this.clock.advance(1);
  }

  private issue(fields: Partial<WorkerOrder>): void {
    const [oldest = this.assigned + 1] = this.open;
    this.ordersInFlight.push(createOrder({ oldest, ...fields }));
  }

  private commit({ state, results }: WorkerReport): void {
    this.received = Math.max(this.received, state?.received ?? 0);
    for (const { sequence, result } of results)
      if (this.open.delete(sequence)) this.results.set(sequence, result);
    if (results.length > 0) this.issue({ acknowledged: results.map(({ sequence }) => sequence) });
  }
}

test('under loss, repetition, reordering and restarts of the agent, each call runs once and has its result', async () => {
  const property = fc.property(fc.array(step, { size: 'max', maxLength: 300 }), (schedule) => {
    const path = new Path();
    for (const { kind, choice, fault } of schedule) path.perform(kind, choice, fault);
    for (let round = 0; round < 3; round++) {
      path.perform('poll');
      while (path.ordersInFlight.length > 0) path.perform('order');
      path.perform('read');
      while (path.running.length > 0) path.perform('finish');
      path.perform('write', Number.MAX_SAFE_INTEGER);
      while (path.sent.length > 0) path.perform('report');
    }
    const all = Array.from({ length: path.assigned }, (_, index) => index + 1);
    expect(path.hosted.started).toEqual(all);
    expect(path.results).toEqual(new Map(all.map((sequence) => [sequence, `${sequence}`])));
    // Nothing stays behind in the agent or the worker.
    path.endAttempt();
    path.pipe.destroy();
    path.hosted.worker.stop();
    path.clock.advance(1);
    expect([path.takeSequences(), path.hosted.exit]).toEqual([[], { failure: undefined }]);
  });
  await fc.assert(property);
});
