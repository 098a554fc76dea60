/**
 * The ports and the session of a master, limited to one leadership. `end` cancels every timer,
 * subscription, watch and inspector registration that was made through them. From then on they send
 * nothing and call no handler, so a component needs no cleanup of its own.
 *
 * This does not replace fencing, which also stops a leader that does not know that it is deposed.
 */
import { getTrustedClock } from '../../core/retention-clock.ts';
import type { Clock, Ports, Subscription, Transport } from '../../ports/actor.ts';
import { wrapHttpClient } from '../../ports/http-client.ts';
import type { Inspection, InspectionRegistration } from '../../ports/inspection.ts';
import { overrideTransport } from '../../shared/transport-override.ts';
import type { CoordClient } from '../contract.ts';

export class LeadershipScope {
  readonly ports: Ports;
  readonly client: CoordClient;
  /** One for each resource that is still in use. */
  private readonly releases = new Set<() => void>();
  private isEnded = false;

  constructor(ports: Ports, client: CoordClient) {
    this.ports = {
      clock: this.wrapClock(ports.clock),
      transport: this.wrapTransport(ports.transport),
      inspection: ports.inspection && this.wrapInspection(ports.inspection),
      trustedClock: getTrustedClock(ports),
      random: ports.random,
      log: ports.log,
      ownProcess: ports.ownProcess,
      httpClient:
        ports.httpClient && wrapHttpClient(ports.httpClient, (call) => this.guard(call)()),
    };
    this.client = this.wrapClient(client);
  }

  end(): void {
    this.isEnded = true;
    for (const release of this.releases) release();
  }

  /** Returns a function that does nothing after the end. */
  private guard<Args extends unknown[]>(run: (...args: Args) => void): (...args: Args) => void {
    return (...args) => {
      if (!this.isEnded) run(...args);
    };
  }

  /** Calls `cancel` once: at the end (now, if that has passed), or when the result is called. */
  private own(cancel: () => void): () => void {
    const release = () => {
      if (this.releases.delete(release)) cancel();
    };
    if (this.isEnded) cancel();
    else this.releases.add(release);
    return release;
  }

  private wrapClock(clock: Clock): Clock {
    return {
      monotonicMs: () => clock.monotonicMs(),
      wallMs: () => clock.wallMs(),
      uptimeMs: () => clock.uptimeMs(),
      after: (delayMs, handler) => {
        const timer = clock.after(delayMs, () => {
          this.releases.delete(cancel);
          handler();
        });
        const cancel = this.own(() => timer.cancel());
        return { cancel };
      },
    };
  }

  private wrapTransport(transport: Transport): Transport {
    const own = (subscription: Subscription): Subscription => {
      const unsubscribe = this.own(() => subscription.unsubscribe());
      // A draining subscription still delivers, so it is owned until it is drained.
      const drain = (drained: () => void) =>
        subscription.drain(() => {
          if (this.releases.delete(unsubscribe)) drained();
        });
      return { unsubscribe, drain };
    };
    return overrideTransport(transport, {
      publish: this.guard((...args) => transport.publish(...args)),
      subscribe: (...args) => own(transport.subscribe(...args)),
      serve: (...args) => own(transport.serve(...args)),
      onConnection: (handler) => transport.onConnection(this.guard(handler)),
    });
  }

  private wrapInspection(inspection: Inspection): Inspection {
    const own = <Registration extends InspectionRegistration>(registration: Registration) => ({
      ...registration,
      unregister: this.own(() => registration.unregister()),
    });
    return {
      get active() {
        return inspection.active;
      },
      register: (actor) => own(inspection.register(actor)),
      registerGroup: (group) => own(inspection.registerGroup(group)),
    };
  }

  /** The master reuses its client for the next session, in which a late request would succeed. */
  private wrapClient(client: CoordClient): CoordClient {
    const own = (listener: { stop(): void }) => ({ stop: this.own(() => listener.stop()) });
    const methods: Partial<CoordClient> = {
      open: this.guard(() => client.open()),
      close: this.guard((done) => client.close(done)),
      request: (name, request, done) => {
        if (!this.isEnded) client.request(name, request, this.guard(done));
      },
      follow: (kind, path, handler, options) =>
        own(client.follow(kind, path, this.guard(handler), options)),
      onState: (handler) => own(client.onState(this.guard(handler))),
      onEvent: (handler) => client.onEvent(this.guard(handler)),
    };
    // The session's state is read through the prototype.
    return Object.assign(Object.create(client), methods);
  }
}
