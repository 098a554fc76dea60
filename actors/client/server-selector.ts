/**
 * Moves a connection to another NATS server if its peer, such as the leading master, answers only
 * there (docs/design/hosts.md#missing-routes). NATS forwards a message over one route at most, so
 * one missing route cuts off the clients of a server that is otherwise healthy.
 *
 * A *check* asks the peer through the current server at every step. From the second step on, it
 * also asks through the other servers. While the peer answers nowhere, as in a failover, the
 * connection stays where it is and loses no message.
 */
import type { ServiceName } from '#protocol/nats/subjects.ts';
import type { Delivery, Ports, ServerPool, Timer } from '../ports/actor.ts';

const STEP_MS = 400;
/** A check ends after this many steps if the peer answers nowhere. */
const PROBE_STEPS = 5;
/** Unlike "no responders", silence may be a backlog of the connection, so it gets this many steps. */
const SILENT_STEPS = 5;
/** The mean time between two checks. Each failed check costs a TLS handshake with every server. */
const CHECK_INTERVAL_MS = 2_500;
/** The time from a connect to the first check. Most commands have ended by then. */
const FIRST_CHECK_MS = 250;
/** An account that does not import `$SRV.PING` never gets an answer, so its checks become rare. */
const UNANSWERED_CHECKS_MAX = 4;
const RARE_CHECK_INTERVAL_MS = 60_000;
const EMPTY = new Uint8Array(0);

type SelectorPorts = Pick<Ports, 'clock' | 'random' | 'transport' | 'log'>;

interface Check {
  readonly servers: ServerPool;
  /** Its own, so that a late reply to an earlier check does not count. */
  readonly inbox: string;
  /** These end the subscription and the probes. */
  readonly cleanups: (() => void)[];
  step: number;
  /** The first other server through which the peer has answered, and the step in which it did. */
  candidate?: { readonly server: string; readonly step: number };
}

export class ServerSelector {
  /**
   * Set for a client whose NATS account may not import the subject. It would never get an answer,
   * so its checks become rare. The first answer clears this.
   */
  mayBeHidden = false;
  private readonly ports: SelectorPorts;
  private readonly subject: string;
  private readonly inboxPrefix: string;
  private checkCount = 0;
  private isStopped = true;
  private check: Check | undefined;
  private timer: Timer | undefined;

  /** Only the peer answers an empty request to `subject`, which must have no other effect. */
  constructor(ports: SelectorPorts, subject: string) {
    this.ports = ports;
    this.subject = subject;
    this.inboxPrefix = `${ports.transport.inbox}.check-${subject.split('.').at(-1)}`;
    // What a check has found says nothing about the next connection.
    ports.transport.onConnection(() => this.isStopped || this.checkAfter(FIRST_CHECK_MS));
  }

  /** Checks after `delayMs`, and then regularly. Cancels the checks of an earlier call. */
  checkAfter(delayMs: number): void {
    const { clock, transport } = this.ports;
    const { servers } = transport;
    this.stop();
    this.isStopped = false;
    // The timer of a closed connection would keep its process alive.
    if (servers === undefined || !transport.isConnected()) return;
    this.timer = clock.after(delayMs, () => this.beginCheck(servers));
  }

  stop(): void {
    this.isStopped = true;
    this.timer?.cancel();
    for (const cleanUp of this.check?.cleanups ?? []) cleanUp();
    this.check = undefined;
  }

  private checkLater(): void {
    const isRare = this.mayBeHidden && this.checkCount >= UNANSWERED_CHECKS_MAX;
    const intervalMs = isRare ? RARE_CHECK_INTERVAL_MS : CHECK_INTERVAL_MS;
    this.checkAfter(intervalMs * (0.75 + this.ports.random.next() / 2));
  }

  private beginCheck(servers: ServerPool): void {
    const { transport } = this.ports;
    // We know only one NATS server, but it may advertise others later.
    if (servers.listOthers().length === 0) {
      this.checkLater();
      return;
    }
    const inbox = `${this.inboxPrefix}-${++this.checkCount}`;
    const check: Check = { servers, inbox, cleanups: [], step: 0 };
    const subscription = transport.subscribe(inbox, (reply) => this.onReply(check, reply));
    check.cleanups.push(() => subscription.unsubscribe());
    this.check = check;
    this.ask(check);
  }

  private ask(check: Check): void {
    this.timer = this.ports.clock.after(STEP_MS, () => this.advance(check));
    this.ports.transport.publish(this.subject, EMPTY, { reply: check.inbox });
  }

  private advance(check: Check): void {
    check.step += 1;
    const { step, candidate, servers } = check;
    if (step === 1) this.probeOthers(check);
    // If the peer answers nowhere, it is down, and another server would not help. If it has
    // answered elsewhere while our server stays silent, we switch after `SILENT_STEPS`.
    if (candidate === undefined && step > PROBE_STEPS) this.checkLater();
    else if (candidate !== undefined && step > candidate.step + SILENT_STEPS)
      this.switchTo(servers, candidate.server);
    else this.ask(check);
  }

  private probeOthers(check: Check): void {
    for (const server of check.servers.listOthers())
      check.cleanups.push(
        check.servers.probe(server, this.subject, () => {
          check.candidate ??= { server, step: check.step };
        }),
      );
  }

  private onReply({ servers, step, candidate }: Check, { status }: Delivery): void {
    // A reply with a status is NATS' "no responders". One without comes from the peer.
    this.mayBeHidden &&= status !== undefined;
    if (status === undefined) this.checkLater();
    // The peer may have just started, so only a later request shows that this server misses it.
    else if (candidate !== undefined && step > candidate.step)
      this.switchTo(servers, candidate.server);
  }

  private switchTo(servers: ServerPool, server: string): void {
    this.ports.log.warn('switching NATS servers: the current one seems to lack a route', {
      server,
      subject: this.subject,
    });
    this.checkLater();
    servers.switchTo(server);
  }
}

/** Returns a selector whose peer is any process that serves `service`. Every login may ask. */
export function createServiceSelector(ports: SelectorPorts, service: ServiceName): ServerSelector {
  return new ServerSelector(ports, `$SRV.PING.${service}`);
}

/**
 * Keeps a client on a server that reaches the leading master, until `stop`. The checks are regular,
 * because a long wait or an event stream is also silent when nothing is wrong.
 */
export function followLeadingMaster(ports: SelectorPorts): ServerSelector {
  const selector = createServiceSelector(ports, 'mesozoo-tasks');
  selector.checkAfter(FIRST_CHECK_MS);
  return selector;
}
