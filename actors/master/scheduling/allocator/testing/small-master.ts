/** Ledger, roles and allocator without a master around them, and what tests say of them. */
import type { AgentId, FrameworkId, RequestId } from '../../../../../protocol/core/ids.ts';
import {
  NOTHING,
  type Resources,
  type StandardResources,
} from '../../../../../protocol/resources/resources.ts';
import { type Holding, Ledger, type OpenAgent } from '../../ledger/ledger.ts';
import type { PolicyName } from '../../policies/contract.ts';
import { policies } from '../../policies/policies.ts';
import { Roles } from '../../roles/roles.ts';
import { Allocator } from '../allocator.ts';
import type { Placement, Taker, WaitingRequest } from '../contract.ts';

export const frameworkId = 'tasks' as FrameworkId;

export function agentOf(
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
export function requestOf(
  id: string,
  resources: Partial<WaitingRequest['resources']> = {},
  more: Partial<WaitingRequest> = {},
): WaitingRequest {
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
  /** By the request that it was given for. */
  readonly held = new Map<string, Holding>();

  constructor(policy: PolicyName, isStrict = false) {
    this.allocator = new Allocator(this.ledger, this.policy(policy, isStrict));
    this.allocator.activateFramework(frameworkId);
  }

  policy(name: PolicyName, isStrict = false) {
    return policies[name]({ roles: this.roles, isStrict });
  }

  /** `used` is held by somebody of whom nothing else is known. */
  addAgent(agent: OpenAgent, used: Partial<StandardResources> = {}, attempts = 0): Holding {
    const holder = { frameworkId: 'other' as FrameworkId, role: 'other', user: '' };
    const holding = this.ledger.take(agent.agentId, holder, { ...NOTHING, ...used }, attempts);
    this.ledger.open(agent);
    return holding;
  }

  wait(...requests: readonly WaitingRequest[]): void {
    for (const request of requests) this.allocator.requestWaits(request);
  }

  take(framework: string, role: string, taker: Partial<Taker> = {}): void {
    const id = framework as FrameworkId;
    this.allocator.addTaker(id, role, { refuses: () => false, isFull: () => false, ...taker });
    this.allocator.activateFramework(id);
  }

  /** Calls until nothing more is placed. */
  allocate(takersToo = false): readonly Placement[] {
    const all: Placement[] = [];
    for (;;) {
      const { placements, more } = this.allocator.allocate({ placedMax: 1000, takersToo });
      all.push(...placements);
      if (!more) break;
    }
    for (const { request, holding } of all)
      if (request !== undefined) this.held.set(request.requestId, holding);
    return all;
  }

  /** Ids of the requests that were placed, in order. */
  placed(): readonly string[] {
    return this.allocate().map(({ request }) => request!.requestId);
  }

  end(...ids: readonly string[]): void {
    for (const id of ids) {
      this.ledger.give(this.held.get(id)!);
      this.held.delete(id);
    }
  }

  free(agent: string): Resources | undefined {
    const books = this.ledger.get(agent as AgentId);
    return books?.agent === undefined ? undefined : books.free;
  }
}

export function agentOfPlacement({ holding }: Placement): string {
  return holding.books.agentId;
}
