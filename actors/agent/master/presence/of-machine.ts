/**
 * The agent of a joined machine has no session, and publishes nothing that clients listen to. A new leader says who it is;
 * an agent that is not registered asks. The leader keeps its znode, and passes on what it may say (master/agents/machines.ts).
 */
import { isInbox, subjectsOf } from '../../../../protocol/nats/subjects.ts';
import type { Subscription, Timer, Transport } from '../../../ports/actor.ts';
import { hearLeaders } from './announcements.ts';
import type { AgentPresence, PresenceDeps, SeenMaster } from './contract.ts';

const SEEK_MS = 1_000;

export class MachinePresence implements AgentPresence {
  private readonly deps: PresenceDeps;
  private readonly machine: string;
  private readonly inbox: string;
  /** None before the start, and after the end. */
  private subscriptions: readonly Subscription[] = [];
  private seeking: Timer | undefined;
  private telling: Timer | undefined;

  constructor(deps: PresenceDeps, machine: string) {
    this.deps = deps;
    this.machine = machine;
    this.inbox = `${deps.transport.inbox}.leader`;
  }

  start(leaderSeen: (master: SeenMaster) => void): void {
    const { transport, options } = this.deps;
    this.subscriptions = [subjectsOf(options.cluster).whoLeads(), this.inbox].map((subject) =>
      hearLeaders(this.deps, subject, leaderSeen),
    );
    // A leader may have spoken meanwhile.
    transport.onConnection((connected) => connected && this.seek());
    this.seek();
  }

  changed(): void {
    const { clock, timing, registration, attempts } = this.deps;
    if (this.subscriptions.length === 0) return;
    this.seekLater();
    this.telling ??= clock.after(timing.znodeIntervalMs, () => {
      this.telling = undefined;
      const state = registration.lifecycle.state();
      registration.sayToPartner(() => ({ type: 'presence', state, available: attempts.available }));
    });
  }

  close(done: () => void): void {
    for (const subscription of this.subscriptions) subscription.unsubscribe();
    this.subscriptions = [];
    this.seeking?.cancel();
    this.telling?.cancel();
    this.deps.clock.after(0, done);
  }

  private seek(): void {
    const { transport, options } = this.deps;
    if (this.subscriptions.length === 0) return;
    const subject = subjectsOf(options.cluster).seekLeader(this.machine);
    transport.publish(subject, new Uint8Array(0), { reply: this.inbox });
    this.seekLater();
  }

  private seekLater(): void {
    const { clock, registration } = this.deps;
    const isRegistered = () => registration.lifecycle.matches('registered');
    if (isRegistered()) return;
    this.seeking ??= clock.after(SEEK_MS, () => {
      this.seeking = undefined;
      if (!isRegistered()) this.seek();
    });
  }
}

/** `transport`, but that output and inspection go to the leader under the machine's name. */
export function throughLeader(transport: Transport, cluster: string, machine: string): Transport {
  const subjects = subjectsOf(cluster);
  const own = `${subjects.ofMachine(machine)}.`;
  return {
    inbox: transport.inbox,
    maxPayloadBytes: transport.maxPayloadBytes,
    publish: (subject, payload, options) => {
      const isEvent = options?.reply === undefined && !subject.startsWith(own) && !isInbox(subject);
      transport.publish(isEvent ? subjects.passOn(machine, subject) : subject, payload, options);
    },
    subscribe: (subject, handler, options) => transport.subscribe(subject, handler, options),
    serve: (endpoint, handler) => transport.serve(endpoint, handler),
    isConnected: () => transport.isConnected(),
    onConnection: (handler) => transport.onConnection(handler),
  };
}
