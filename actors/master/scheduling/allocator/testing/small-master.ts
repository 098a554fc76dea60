/** Test fixture: ledger, roles and allocator without the rest of a master. */
import type { AgentId, FrameworkId, RequestId } from '#protocol/core/ids.ts';
import { NOTHING, type Resources, type StandardResources } from '#protocol/resources/resources.ts';
import { type Allocation, Ledger, type OpenAgent } from '../../ledger/ledger.ts';
import type { OfferConsumer, PendingRequest, Placement } from '../../placement/request.ts';
import type { PolicyName } from '../../policies/contract.ts';
import { policies } from '../../policies/policies.ts';
import { Roles } from '../../roles/roles.ts';
import { Allocator } from '../allocator.ts';

export const frameworkId = 'tasks' as FrameworkId;

export function createAgent(
  id: string,
  total: Partial<StandardResources> = {},
  attributes: Record<string, string> = {},
): OpenAgent {
  return {
    agentId: id as AgentId,
    hostname: `${id}.host`,
    attributes,
    total: { cpus: 4, mem: 4096, disk: 1000, gpus: 0, ports: [[31000, 31009]], ...total },
  };
}

let orders = 0;
export function createRequest(
  id: string,
  resources: Partial<PendingRequest['resources']> = {},
  more: Partial<PendingRequest> = {},
): PendingRequest {
  return {
    requestId: id as RequestId,
    frameworkId,
    role: 'default',
    user: 'local',
    priority: 0,
    order: ++orders,
    resources: { cpus: 1, mem: 32, disk: 0, gpus: 0, ports: 0, ...resources },
    constraints: [],
    ...more,
  };
}

export class SmallMaster {
  readonly roles = new Roles();
  readonly ledger = new Ledger(this.roles);
  readonly allocator: Allocator;
  /** Allocations by request id. */
  readonly allocated = new Map<string, Allocation>();

  /** The wall time. Tests advance it. */
  nowMs = 0;

  constructor(policy: PolicyName, isStrict = false) {
    this.allocator = new Allocator(this.ledger, this.policy(policy, isStrict), {
      nowMs: () => this.nowMs,
    });
    this.allocator.activateFramework(frameworkId);
  }

  policy(name: PolicyName, isStrict = false) {
    return policies[name]({ roles: this.roles, isStrict });
  }

  /** `used` is allocated to an unrelated framework. */
  addAgent(agent: OpenAgent, used: Partial<StandardResources> = {}, attempts = 0): Allocation {
    const consumer = { frameworkId: 'other' as FrameworkId, role: 'other', user: '' };
    const allocation = this.ledger.allocate(
      agent.agentId,
      consumer,
      { ...NOTHING, ...used },
      attempts,
    );
    this.ledger.open(agent);
    return allocation;
  }

  enqueue(...requests: readonly PendingRequest[]): void {
    for (const request of requests) this.allocator.enqueue(request);
  }

  addOfferConsumer(
    framework: string,
    role: string,
    offerConsumer: Partial<OfferConsumer> = {},
  ): void {
    const id = framework as FrameworkId;
    this.allocator.addOfferConsumer(id, role, {
      excludes: () => false,
      isFull: () => false,
      ...offerConsumer,
    });
    this.allocator.activateFramework(id);
  }

  /** Runs the allocator until it places nothing more. */
  allocate(includeOfferQueues = false): readonly Placement[] {
    const all: Placement[] = [];
    for (;;) {
      const { placements, more } = this.allocator.allocate({ placedMax: 1000, includeOfferQueues });
      all.push(...placements);
      if (!more) break;
    }
    for (const { request, allocation } of all)
      if (request !== undefined) this.allocated.set(request.requestId, allocation);
    return all;
  }

  /** Allocates and returns the ids of the placed requests, in order. */
  placed(): readonly string[] {
    return this.allocate().map(({ request }) => request!.requestId);
  }

  end(...ids: readonly string[]): void {
    for (const id of ids) {
      this.ledger.release(this.allocated.get(id)!);
      this.allocated.delete(id);
    }
  }

  free(agent: string): Resources | undefined {
    const pool = this.ledger.get(agent as AgentId);
    return pool?.agent === undefined ? undefined : pool.free;
  }
}

export function getPlacedAgent({ allocation }: Placement): string {
  return allocation.pool.agentId;
}
