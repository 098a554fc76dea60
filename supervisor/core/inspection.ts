/**
 * Makes the supervisor's statecharts visible to `mesozoo inspect` and the web inspector.
 *
 * The charts exist before there is a NATS server to connect to, and they outlive each connection.
 * This class therefore remembers them, and registers them again with a new `ProcessInspection` for
 * every connection.
 */
import type { Transport } from '#actors/ports/actor.ts';
import type {
  Inspection,
  InspectionRegistration,
  WatchableActor,
} from '#actors/ports/inspection.ts';
import { systemClock } from '#runtime/basics/clock.ts';
import { createLogger } from '#runtime/basics/log.ts';
import { ProcessInspection } from '#runtime/inspection/process-inspection.ts';
import { DEFAULT_CLUSTER } from '#runtime/nats/cluster-name.ts';

export const qualifyId = (id: string, hostName: string | undefined): string =>
  hostName === undefined ? id : `${id}.${hostName}`;

export class SupervisorInspection implements Inspection {
  private readonly registrations = new Map<WatchableActor, InspectionRegistration | undefined>();
  private publisher: ProcessInspection | undefined;
  private hostName: string | undefined;

  get active(): boolean {
    return this.publisher?.active ?? false;
  }

  /**
   * Starts publishing on this connection. A joined host passes its name, which is appended to every
   * id (`child.master-1.gpu-1`), because all supervisors use the same names for their children and
   * for hosts.
   */
  attach(transport: Transport, hostName: string | undefined): void {
    this.detach();
    this.hostName = hostName;
    this.publisher = new ProcessInspection({
      transport,
      clock: systemClock,
      log: createLogger({ level: 'error', fields: { actor: 'supervisor' } }),
      defer: setImmediate,
      cluster: DEFAULT_CLUSTER,
      process: hostName === undefined ? 'supervisor' : `supervisor-${hostName}`,
    });
    for (const actor of this.registrations.keys()) this.publish(actor);
  }

  /** Flushes pending events and stops publishing. */
  detach(): void {
    this.publisher?.end();
    this.publisher = undefined;
  }

  register(actor: WatchableActor): InspectionRegistration {
    this.publish(actor);
    return {
      unregister: () => {
        this.registrations.get(actor)?.unregister();
        this.registrations.delete(actor);
      },
    };
  }

  registerGroup(): never {
    throw new TypeError('the supervisor has no groups of statecharts');
  }

  private publish(actor: WatchableActor): void {
    const id = qualifyId(actor.id, this.hostName);
    this.registrations.set(actor, this.publisher?.register({ ...actor, id }));
  }
}
