/** Test fixtures: a sample chart, and a process in which it is inspected. */
import { setup } from 'xstate';
import { Lifecycle } from '#actors/core/lifecycle.ts';
import type { Transport } from '#actors/ports/actor.ts';
import { silentLog } from '#actors/testing/silent-log.ts';
import { type VirtualTransport, VirtualWorld } from '#actors/testing/virtual-world.ts';
import type { InspectionEvent } from '#protocol/cluster/inspection-api.ts';
import { decode, encode } from '#protocol/core/codec.ts';
import { ProcessInspection } from '../process-inspection.ts';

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
  private readonly network = new VirtualWorld();
  private readonly transports: VirtualTransport[] = [];
  readonly clock = this.network.clock;
  readonly received: InspectionEvent[] = [];
  readonly subjects: string[] = [];
  readonly replies: Record<string, unknown>[] = [];
  readonly errors: unknown[] = [];
  /** While set, the inspected processes neither send nor receive. */
  paused = false;
  readonly inspection: ProcessInspection;
  private readonly client: Transport;

  constructor() {
    this.network.intercept = ({ from, to }) =>
      this.paused && (from === 'process' || to === 'process') ? 'lose' : 'deliver';
    this.inspection = this.process('master-1');
    this.client = this.connect();
    this.client.subscribe('mz.inspect.*.>', ({ subject, payload }) => {
      this.subjects.push(subject);
      this.received.push(decode(payload).value as unknown as InspectionEvent);
    });
    this.client.subscribe(`${this.client.inbox}.answer`, ({ payload }) =>
      this.replies.push(decode(payload).value),
    );
  }

  /** Returns a transport that receives each message as soon as it is published. */
  connect(name = `client-${this.transports.length}`): VirtualTransport {
    const { transport } = this.network.ports(name);
    transport.isSynchronous = true;
    this.transports.push(transport);
    return transport;
  }

  /** Takes NATS away from all transports, or brings it back. */
  setConnected(connected: boolean): void {
    for (const transport of this.transports) transport.setConnected(connected);
  }

  process(name: string): ProcessInspection {
    return new ProcessInspection({
      transport: this.connect('process'),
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
