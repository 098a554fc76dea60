/** Applies an operator's changes of the maintenance schedule: rescinds outdated offers and evicts the agents of hosts that go down. */
import type { AgentId } from '#protocol/core/ids.ts';
import type { InverseOfferManager } from '../offers/inverse-offers.ts';
import type { OfferManager } from '../offers/offer-manager.ts';
import type {
  MaintenanceSchedule,
  ScheduledMachine,
  Window,
} from '../state/maintenance-schedule.ts';
import type { AgentController } from './agent-controller.ts';

export interface MaintenanceControllerDeps {
  readonly schedule: MaintenanceSchedule;
  readonly offers: OfferManager;
  readonly inverseOffers: InverseOfferManager;
  readonly agentController: AgentController;
}

export class MaintenanceController {
  private readonly deps: MaintenanceControllerDeps;

  constructor(deps: MaintenanceControllerDeps) {
    this.deps = deps;
  }

  /** Replaces all maintenance windows. Throws BAD_REQUEST without changing anything. */
  update(windows: readonly Window[]): void {
    this.rescindOffers(this.deps.schedule.update(windows));
  }

  takeDown(hosts: readonly ScheduledMachine[]): void {
    this.deps.agentController.evictAll(
      this.deps.schedule.takeDown(hosts),
      ({ id }) => `the host of agent ${id} is down for maintenance`,
    );
  }

  bringUp(hosts: readonly ScheduledMachine[]): void {
    this.rescindOffers(this.deps.schedule.bringUp(hosts));
  }

  private rescindOffers(agentIds: readonly AgentId[]): void {
    for (const agentId of agentIds) {
      this.deps.offers.rescindOfAgent(agentId);
      this.deps.inverseOffers.rescindOfAgent(agentId);
    }
  }
}
