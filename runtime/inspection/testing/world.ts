/** Test fixtures: an in-memory NATS, a manual clock, and a sample chart to inspect. */
import { setup } from 'xstate';
import { Lifecycle } from '../../../actors/core/lifecycle.ts';
import type { Clock, Delivery, Transport } from '../../../actors/ports/actor.ts';
import { silentLog } from '../../../actors/testing/silent-log.ts';
import { createSubscription } from '../../../actors/testing/subscription.ts';
import type { InspectionEvent } from '../../../protocol/cluster/inspection-api.ts';
import { decode, encode } from '../../../protocol/core/codec.ts';
import { ProcessInspection } from '../process-inspection.ts';

export class ManualClock implements Clock {
  nowMs = 1_000_000;
  private timers: { readonly atMs: number; readonly run: () => void }[] = [];

  monotonicMs = (): number => this.nowMs;
  wallMs = (): number => this.nowMs;

  after(delayMs: number, run: () => void) {
    const timer = { atMs: this.nowMs + delayMs, run };
    this.timers.push(timer);
    return {
      cancel: () => {
        this.timers = this.timers.filter((each) => each !== timer);
      },
    };
  }

  /** Runs due timers in order, including those that are set meanwhile. */
  advance(ms: number): void {
    const untilMs = this.nowMs + ms;
    for (;;) {
      const due = this.timers
        .filter((timer) => timer.atMs <= untilMs)
        .sort((one, other) => one.atMs - other.atMs)[0];
      if (due === undefined) break;
      this.timers = this.timers.filter((timer) => timer !== due);
      this.nowMs = Math.max(this.nowMs, due.atMs);
      due.run();
    }
    this.nowMs = untilMs;
  }
}

/** Delivers each message synchronously to all matching subscriptions. */
export class Bus {
  private readonly subscriptions = new Set<{
    matcher: RegExp;
    handle: (delivery: Delivery) => unknown;
  }>();
  private readonly connectionHandlers: ((connected: boolean) => void)[] = [];
  private transportCount = 0;
  connected = true;

  /** While `isPaused` returns true, the transport neither sends nor receives. */
  transport(isPaused = () => false): Transport {
    this.transportCount += 1;
    return {
      inbox: `_INBOX.t${this.transportCount}`,
      maxPayloadBytes: 1024 * 1024,
      publish: (subject, payload, options) => {
        if (!this.connected || isPaused()) return;
        const { reply } = options ?? {};
        for (const { matcher, handle } of [...this.subscriptions])
          if (matcher.test(subject))
            handle({ subject, payload, ...(reply !== undefined && { reply }) });
      },
      subscribe: (subject, handle) => {
        const pattern = subject.replaceAll('.', '\\.').replaceAll('*', '[^.]+').replace(/>$/, '.+');
        const matcher = new RegExp(`^${pattern}$`);
        const subscription = {
          matcher,
          handle: (delivery: Delivery) => isPaused() || handle(delivery),
        };
        this.subscriptions.add(subscription);
        return createSubscription(() => this.subscriptions.delete(subscription));
      },
      serve: () => createSubscription(() => undefined),
      isConnected: () => this.connected,
      onConnection: (handler) => this.connectionHandlers.push(handler),
    };
  }

  connect(connected: boolean): void {
    this.connected = connected;
    for (const handler of this.connectionHandlers) handler(connected);
  }
}

export const doorMachine = setup({
  types: {
    context: {} as { opened: number },
    events: {} as
      | { type: 'OPENED'; by?: string }
      | { type: 'CLOSED' }
      | { type: 'KNOCKED' }
      | { type: 'BROKEN' },
  },
  actions: { answer: () => undefined },
  delays: { closingDelay: 100 },
}).createMachine({
  id: 'door',
  context: { opened: 0 },
  initial: 'closed',
  states: {
    closed: { on: { OPENED: 'open', KNOCKED: { actions: 'answer' }, BROKEN: 'broken' } },
    open: {
      initial: 'ajar',
      on: { CLOSED: 'closed', BROKEN: 'broken' },
      after: { closingDelay: 'closed' },
      states: { ajar: { tags: 'draughty' } },
    },
    broken: { type: 'final' },
  },
});

/** One inspected process, and a client that sends lease requests manually. */
export class World {
  readonly clock = new ManualClock();
  readonly bus = new Bus();
  readonly received: InspectionEvent[] = [];
  readonly subjects: string[] = [];
  readonly replies: Record<string, unknown>[] = [];
  readonly errors: unknown[] = [];
  paused = false;
  readonly inspection: ProcessInspection;
  private readonly client: Transport;

  constructor() {
    this.inspection = this.process('master-1');
    this.client = this.bus.transport();
    this.client.subscribe('mz.inspect.*.>', ({ subject, payload }) => {
      this.subjects.push(subject);
      this.received.push(decode(payload).value as unknown as InspectionEvent);
    });
    this.client.subscribe(`${this.client.inbox}.answer`, ({ payload }) =>
      this.replies.push(decode(payload).value),
    );
  }

  process(name: string): ProcessInspection {
    return new ProcessInspection({
      transport: this.bus.transport(() => this.paused),
      clock: this.clock,
      log: {
        ...silentLog,
        error: (_message, fields) => this.errors.push(fields?.error),
      },
      defer: (run) => this.clock.after(0, run),
      cluster: 'mz',
      process: name,
    });
  }

  door(id: string, inspection = this.inspection): Lifecycle<typeof doorMachine> {
    return new Lifecycle(doorMachine, { id: `master.${id}`, clock: this.clock, inspection });
  }

  /** Sends a lease request and returns the reply. */
  requestLease(request: object | Uint8Array): Record<string, unknown> {
    const payload = request instanceof Uint8Array ? request : encode(request, 'json');
    this.client.publish('mz.inspect.start', payload, { reply: `${this.client.inbox}.answer` });
    return this.replies.at(-1)!;
  }

  /** Removes the received events and returns their summaries, such as `actor master.1 closed`. */
  takeSummaries(): string[] {
    return this.received.splice(0).map((event) => {
      const type = event.type.slice('@xstate.'.length);
      if (event.type === '@xstate.event') return `${type} ${event.sessionId} ${event.event.type}`;
      const { status, value } = event.snapshot;
      const state = typeof value === 'string' ? value : JSON.stringify(value);
      return [type, event.sessionId, state, ...(status === 'active' ? [] : [status])].join(' ');
    });
  }
}
