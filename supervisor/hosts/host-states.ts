/**
 * Runs one statechart (machines/supervisor/host.ts) for the local host and one for every other host
 * in the registry. The charts own the state that `mesozoo host ls` shows, select the hosts to
 * decommission, and stop this supervisor when its own host has left.
 */
import { Lifecycle } from '#actors/core/lifecycle.ts';
import type { Inspection } from '#actors/ports/inspection.ts';
import { hostMachine } from '#machines/supervisor/host.ts';
import { systemClock } from '#runtime/basics/clock.ts';
import type { HostStatus } from './join/api.ts';
import type { VersionedRegistry } from './registry/store.ts';

type HostLifecycle = Lifecycle<typeof hostMachine>;

export interface HostStatesDeps {
  readonly localName: string;
  readonly inspection?: Inspection | undefined;
  /** Returns undefined until the local host is enrolled. */
  getLocalId(): string | undefined;
  onLocalLeaving(): void;
  onLocalLeft(): void;
}

export class HostStates {
  private readonly deps: HostStatesDeps;
  private readonly local: HostLifecycle;
  /** The other hosts, by id. */
  private readonly peers = new Map<string, HostLifecycle>();
  private registryVersion = -1;

  constructor(deps: HostStatesDeps) {
    this.deps = deps;
    const actions = { announceLeaving: deps.onLocalLeaving, announceLeft: deps.onLocalLeft };
    this.local = this.createLifecycle(deps.localName, hostMachine.provide({ actions }));
  }

  get hasLocalHostLeft(): boolean {
    return this.local.matches('left');
  }

  /** Whether an inspector is watching this supervisor. */
  get isInspected(): boolean {
    return this.deps.inspection?.active ?? false;
  }

  /** Returns undefined for a host that is not, or no longer, a member. */
  getState(hostId: string): 'up' | 'away' | 'leaving' | undefined {
    const lifecycle = this.find(hostId);
    if (lifecycle?.matches('leaving')) return 'leaving';
    if (lifecycle?.matches('joined.away')) return 'away';
    return lifecycle?.matches('joined.up') ? 'up' : undefined;
  }

  /**
   * Applies the membership that a join server, or the local copy of the registry, reports for the
   * local host.
   */
  applyLocalStatus(state: HostStatus['state']): void {
    if (state === 'left') this.local.trySend({ type: 'REMOVED' });
    else applyMembership(this.local, state === 'leaving');
  }

  /**
   * Applies a version of the registry, unless a newer one has been applied. The local host is never
   * removed here: a lagging coord may return a version from before it joined.
   */
  applyRegistry({ hosts, version }: VersionedRegistry): void {
    if (version < this.registryVersion) return;
    this.registryVersion = version;
    const ids = new Set(hosts.map(({ id }) => id));
    for (const [id, peer] of this.peers) {
      if (ids.has(id)) continue;
      peer.send({ type: 'REMOVED' });
      this.peers.delete(id);
    }
    for (const { id, name, leaving } of hosts)
      applyMembership(this.find(id) ?? this.addPeer(id, name), leaving !== undefined);
  }

  applyReachability(hostId: string, isReachable: boolean): void {
    this.find(hostId)?.trySend({ type: isReachable ? 'AGENT_REACHABLE' : 'AGENTS_UNREACHABLE' });
  }

  private find(hostId: string): HostLifecycle | undefined {
    return hostId === this.deps.getLocalId() ? this.local : this.peers.get(hostId);
  }

  private addPeer(id: string, name: string): HostLifecycle {
    const peer = this.createLifecycle(name, hostMachine);
    this.peers.set(id, peer);
    return peer;
  }

  private createLifecycle(name: string, machine: typeof hostMachine): HostLifecycle {
    const { inspection } = this.deps;
    return new Lifecycle(machine, { id: `host.${name}`, clock: systemClock, inspection });
  }
}

function applyMembership(lifecycle: HostLifecycle, isLeaving: boolean): void {
  lifecycle.trySend({ type: 'REGISTERED' });
  if (isLeaving) lifecycle.trySend({ type: 'LEAVE_REQUESTED' });
}
