/**
 * The master's part of `mesozoo leave`: it drains the agents of a leaving host, once that has no
 * volumes. The supervisors then remove the host (supervisor/hosts/registry/decommission.ts).
 *
 * A drained agent starts no task. A database there would not restart after a crash or a failed
 * move, and no backup could read its volume. So the drain waits for the volumes, which may take days.
 *
 * The drains follow from the host registry in every tick, instead of being requested. A request that
 * was delayed could otherwise drain a host again after its leave was cancelled.
 */

import { isAgentOnHost } from '#protocol/agents/agent-ids.ts';
import type { Problem } from '#protocol/cluster/problems.ts';
import { MesozooError } from '#protocol/core/errors.ts';
import type { AgentId } from '#protocol/core/ids.ts';
import type { Member } from '../model/host.ts';
import type { Ledger } from '../scheduling/ledger/ledger.ts';
import type { HostList } from '../state/host-list.ts';
import type { MaintenanceStore } from '../state/maintenance.ts';
import type { VolumeManager } from '../volumes/volume-manager.ts';

export interface LeavingHostsDeps {
  readonly hosts: HostList;
  readonly ledger: Ledger;
  readonly maintenance: MaintenanceStore;
  readonly volumes: VolumeManager;
}

interface Drains {
  ids(): Iterable<AgentId>;
  drain(request: { agentId: string; reason: string; isForLeave: true }): unknown;
  undrain(request: { agentId: string }): unknown;
}

export class LeavingHosts {
  private readonly deps: LeavingHostsDeps;
  private readonly drains: Drains;

  constructor(deps: LeavingHostsDeps, drains: Drains) {
    this.deps = deps;
    this.drains = drains;
  }

  tick(): void {
    const { maintenance } = this.deps;
    const hosts = this.listDraining();
    const isLeaving = (agentId: AgentId) => hosts.some((host) => hasAgent(host, agentId));
    for (const [agentId, record] of maintenance.all())
      if (record.state === 'draining' && record.isForLeave && !isLeaving(agentId))
        this.drains.undrain({ agentId });
    if (hosts.length === 0) return;
    for (const agentId of [...this.drains.ids()].filter(isLeaving)) {
      const record = maintenance.get(agentId);
      if (record === undefined) this.drain(agentId);
      // An operator's drain keeps its deadline, but no more tasks may start before that.
      else if (record.state === 'draining' && record.backfills)
        maintenance.set(agentId, { ...record, backfills: false });
    }
  }

  /** Throws BAD_REQUEST if the next tick would drain the agent again. */
  requireStaying(agentId: AgentId): void {
    const host = this.listDraining().find((one) => hasAgent(one, agentId));
    if (host !== undefined)
      throw new MesozooError(
        'BAD_REQUEST',
        `the agent ${agentId} stays drained, because its host is leaving: to keep the host, run "mesozoo leave ${host.name} --cancel"`,
      );
  }

  *listProblems(): Generator<Problem> {
    for (const host of this.deps.hosts.listLeaving()) {
      const { length } = this.listVolumes(host);
      if (length === 0) continue;
      yield {
        code: 'LEAVE_WAITING',
        severity: 'warning',
        object: `host/${host.name}`,
        message: `host ${host.name} cannot leave, because it has ${length === 1 ? 'a volume' : `${length} volumes`}`,
        remedy: `an operator can run "mesozoo leave ${host.name}" for the commands that move or delete each, or "mesozoo leave ${host.name} --cancel"`,
      };
    }
  }

  private drain(agentId: AgentId): void {
    try {
      this.drains.drain({ agentId, reason: 'its host is leaving', isForLeave: true });
    } catch (error) {
      // The table of drains is full, which is a problem of its own. The next tick tries again.
      if (!(error instanceof MesozooError)) throw error;
    }
  }

  private listDraining(): Member[] {
    return this.deps.hosts.listLeaving().filter((host) => this.listVolumes(host).length === 0);
  }

  /** Includes the volumes of the host's former agents, whose data directories were replaced. */
  private listVolumes(host: Member) {
    const { ledger, volumes } = this.deps;
    const all = ledger.reservations.allVolumes();
    return all.filter((one) => hasAgent(host, one.agentId) && volumes.isAtStake(one));
  }
}

function hasAgent(host: Member, agentId: AgentId): boolean {
  return isAgentOnHost(host, !host.isJoined, agentId);
}
