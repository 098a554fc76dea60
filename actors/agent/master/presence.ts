/**
 * How an agent detects the leading master and reports its state, without a quorum session
 * (docs/design/masters.md#agents-without-sessions). A new leader announces itself, and an
 * unregistered agent polls for it. The leader maintains the agent's znode, and relays the permitted
 * events of a joined host (actors/master/relay/).
 */

import { readLeaderAnnouncement } from '#protocol/agents/messages.ts';
import { MesozooError } from '#protocol/core/errors.ts';
import { createSubjects, isReplySubject } from '#protocol/nats/subjects.ts';
import { ServerSelector } from '../../client/server-selector.ts';
import type { Delivery, Ports, Subscription, Timer, Transport } from '../../ports/actor.ts';
import { overrideTransport } from '../../shared/transport-override.ts';
import type { AttemptManager } from '../attempts/attempt-manager.ts';
import type { AgentOptions, AgentTiming } from '../model/options.ts';
import type { Registration } from './registration.ts';

export interface PresenceDeps extends Ports {
  readonly options: AgentOptions;
  readonly timing: AgentTiming;
  readonly registration: Registration;
  readonly attempts: Pick<AttemptManager, 'available'>;
}

const SEEK_MS = 1_000;
/** The leader's usual interval, which a ping does not state. */
const PING_INTERVAL_MS = 1_000;
/** When a ping is this late, the agent looks for the leader through its other NATS servers. */
const PING_LATENESS_MS = 1_500;

export class AgentPresence {
  /** That of the master that has last announced itself. */
  masterHostname: string | undefined;
  private readonly deps: PresenceDeps;
  private readonly inbox: string;
  private readonly seekSubject: string;
  private readonly selector: ServerSelector;
  /** Empty before `start` and after `close`. */
  private subscriptions: readonly Subscription[] = [];
  private seeking: Timer | undefined;
  private reportTimer: Timer | undefined;

  constructor(deps: PresenceDeps) {
    this.deps = deps;
    this.inbox = `${deps.transport.inbox}.leader`;
    this.seekSubject = createSubjects(deps.options.cluster).seekLeader(deps.options.joinedHost);
    this.selector = new ServerSelector(deps, this.seekSubject);
  }

  start(): void {
    const { transport, options } = this.deps;
    this.subscriptions = [createSubjects(options.cluster).leaderAnnouncement(), this.inbox].map(
      (subject) => transport.subscribe(subject, (delivery) => this.onAnnouncement(delivery)),
    );
    // An announcement or the last report may have been lost while disconnected.
    transport.onConnection((connected) => {
      if (!connected) return;
      this.seek();
      this.changed();
    });
    this.seek();
    this.expectPing();
  }

  /** Each ping postpones the check of the servers, so a healthy cluster sends no probes. */
  expectPing(inMs = PING_INTERVAL_MS): void {
    if (this.subscriptions.length > 0) this.selector.checkAfter(inMs + PING_LATENESS_MS);
  }

  /** The agent's state or its available resources may have changed. */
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
    this.selector.stop();
    this.reportTimer?.cancel();
    this.deps.clock.after(0, done);
  }

  private onAnnouncement({ payload, status }: Delivery): void {
    // NATS itself answers with a status if no master listens for our question.
    if (status !== undefined) return;
    try {
      const { masterId, epoch, hostname, spreadMs } = readLeaderAnnouncement(payload);
      this.masterHostname = hostname;
      this.deps.registration.onLeaderDetected({ masterId, epoch, spreadMs });
    } catch (error) {
      if (!(error instanceof MesozooError) || error.code !== 'BAD_REQUEST') throw error;
      this.deps.log.warn('ignoring invalid leader announcement', { reason: error.message });
    }
  }

  private seek(): void {
    if (this.subscriptions.length === 0) return;
    this.deps.transport.publish(this.seekSubject, new Uint8Array(0), { reply: this.inbox });
    this.seekLater();
  }

  private seekLater(): void {
    const { clock, registration } = this.deps;
    const isRegistered = () => registration.lifecycle.matches('registered');
    // A registered agent need not ask: a new leader announces itself, and missed pings end the
    // registration, which calls `changed`.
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
  return overrideTransport(transport, {
    publish: (subject, payload, options) => {
      const isEvent =
        options?.reply === undefined &&
        !subject.startsWith(own) &&
        !isReplySubject(subject, transport.replyPrefixes);
      transport.publish(
        isEvent ? subjects.relayFromHost(host, subject) : subject,
        payload,
        options,
      );
    },
  });
}
