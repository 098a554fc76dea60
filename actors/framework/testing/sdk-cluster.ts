/** A virtual cluster of one master for tests of the SDK. It records calls and can lose replies. */

import type { FrameworkRow } from '#protocol/cluster/overview-api.ts';
import { decode } from '#protocol/core/codec.ts';
import { createSubjects } from '#protocol/nats/subjects.ts';
import { PERFECT_CLOCK, SimulatedClock } from '#simulation/core/clock.ts';
import { Lifetime } from '#simulation/core/lifetime.ts';
import type { Interceptor } from '#simulation/network/server.ts';
import { VirtualCluster } from '#tests/mesos/virtual-cluster.ts';
import { silentLog } from '../../testing/silent-log.ts';
import { VirtualTransport } from '../../testing/virtual-world.ts';

const CALL_SUBJECT = createSubjects('mz').frameworkCall();
const readType = (payload: Uint8Array) => String(decode(payload).value.type);

export class SdkCluster extends VirtualCluster {
  readonly master = this.masters[0]!.process;
  /** The types of the calls that went to the master, in order. */
  readonly calls: string[] = [];
  intercept: Interceptor = () => 'deliver';
  /** Asked before each call is sent. */
  losesReply: (type: string) => boolean = () => false;
  private readonly lostReplies = new Set<string | undefined>();
  private readonly transports = new Map<string, VirtualTransport>();

  constructor(agents = 1) {
    super({ agents });
    this.world.server.intercept = (message) => {
      if (message.subject === CALL_SUBJECT) this.calls.push(readType(message.payload));
      return this.lostReplies.has(message.subject) ? 'lose' : this.intercept(message);
    };
  }

  ports(name: string) {
    const { server, scheduler, random } = this.world;
    const lifetime = new Lifetime(name);
    const transport = new VirtualTransport(server, lifetime, {
      node: name,
      inbox: `_INBOX.${name}`,
    });
    this.transports.set(name, transport);
    const publish = transport.publish.bind(transport);
    transport.publish = (subject, payload, options) => {
      if (subject === CALL_SUBJECT && this.losesReply(readType(payload)))
        this.lostReplies.add(options?.reply);
      publish(subject, payload, options);
    };
    const clock = new SimulatedClock(scheduler, lifetime, PERFECT_CLOCK);
    return { clock, random: random.fork(name), transport, log: silentLog };
  }

  listSubjects(name: string): string[] {
    return Array.from(this.transports.get(name)!.registered, ({ subject }) => subject);
  }

  /** The master's view of the external frameworks. */
  listFrameworks(): FrameworkRow[] {
    const rows: FrameworkRow[] = this.requestNats('mz.cluster.frameworks', {}).frameworks;
    return rows.filter(({ isBundled }) => !isBundled);
  }

  getAgentId(index = 0): string {
    return this.agents[index]!.process.actor!.agentId;
  }

  removeFirstAgent(): void {
    this.agents[0]!.process.crash('host');
    const { error } = this.requestNats('mz.cluster.gone', { agentId: this.getAgentId() });
    if (error !== undefined) throw new Error(error.message);
  }

  /** Ends the master's session too, so that its successor leads at once. */
  stopMaster(): void {
    this.master.stop();
    this.until(() => !this.master.isAlive);
    this.run(10);
  }

  /** Returns once a master with a new id leads. */
  replaceMaster(): void {
    this.stopMaster();
    this.master.start();
    this.until(() => this.master.actor!.state().endsWith('serving'));
    // Its subscriptions must reach the NATS server.
    this.run(10);
  }
}
