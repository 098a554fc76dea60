/**
 * The presence of an agent without a session: on a joined host, or in a large cluster (decision
 * 97). A new leader announces itself, and an unregistered agent polls for it. The leader maintains
 * the agent's znode, and relays the permitted events of a joined host (actors/master/relay/).
 */
import { createSubjects, isInbox } from '../../../../protocol/nats/subjects.ts';
import type { Subscription, Timer, Transport } from '../../../ports/actor.ts';
import { subscribeToLeaderAnnouncements } from './announcements.ts';
import type { AgentPresence, DetectedMaster, PresenceDeps } from './contract.ts';

const SEEK_MS = 1_000;

export class SessionlessPresence implements AgentPresence {
  private readonly deps: PresenceDeps;
  private readonly inbox: string;
  /** Empty before `start` and after `close`. */
  private subscriptions: readonly Subscription[] = [];
  private seeking: Timer | undefined;
  private reportTimer: Timer | undefined;

  constructor(deps: PresenceDeps) {
    this.deps = deps;
    this.inbox = `${deps.transport.inbox}.leader`;
  }

  start(onLeaderDetected: (master: DetectedMaster) => void): void {
    const { transport, options } = this.deps;
    this.subscriptions = [createSubjects(options.cluster).leaderAnnouncement(), this.inbox].map(
      (subject) => subscribeToLeaderAnnouncements(this.deps, subject, onLeaderDetected),
    );
    // An announcement or the last report may have been lost while disconnected.
    transport.onConnection((connected) => {
      if (!connected) return;
      this.seek();
      this.changed();
    });
    this.seek();
  }

  changed(): void {
    const { clock, timing, registration, attempts } = this.deps;
    if (this.subscriptions.length === 0) return;
    this.seekLater();
    this.reportTimer ??= clock.after(timing.znodeIntervalMs, () => {
      this.reportTimer = undefined;
      const state = registration.lifecycle.state();
      registration.sendToMaster(() => ({ type: 'presence', state, available: attempts.available }));
    });
  }

  close(done: () => void): void {
    for (const subscription of this.subscriptions) subscription.unsubscribe();
    this.subscriptions = [];
    this.seeking?.cancel();
    this.reportTimer?.cancel();
    this.deps.clock.after(0, done);
  }

  private seek(): void {
    const { transport, options } = this.deps;
    if (this.subscriptions.length === 0) return;
    const subject = createSubjects(options.cluster).seekLeader(options.joinedHost);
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

/**
 * Wraps `transport` so that output and inspection events go to the leader, under the host's name,
 * to be relayed.
 */
export function relayThroughLeader(transport: Transport, cluster: string, host: string): Transport {
  const subjects = createSubjects(cluster);
  const own = `${subjects.fromHost(host)}.`;
  return {
    inbox: transport.inbox,
    maxPayloadBytes: transport.maxPayloadBytes,
    publish: (subject, payload, options) => {
      const isEvent = options?.reply === undefined && !subject.startsWith(own) && !isInbox(subject);
      transport.publish(
        isEvent ? subjects.relayFromHost(host, subject) : subject,
        payload,
        options,
      );
    },
    subscribe: (subject, handler, options) => transport.subscribe(subject, handler, options),
    serve: (endpoint, handler) => transport.serve(endpoint, handler),
    isConnected: () => transport.isConnected(),
    onConnection: (handler) => transport.onConnection(handler),
  };
}
