/**
 * The master's ledger, roles and allocator, with agents and frameworks that exist only in the
 * resource accounting.
 */

import { Allocator } from '#actors/master/scheduling/allocator/allocator.ts';
import {
  type AllocateOptions,
  PLACEMENTS_PER_TURN,
} from '#actors/master/scheduling/allocator/rounds.ts';
import { type Allocation, Ledger } from '#actors/master/scheduling/ledger/ledger.ts';
import type { PolicyName } from '#actors/master/scheduling/policies/contract.ts';
import { policies } from '#actors/master/scheduling/policies/policies.ts';
import { Roles } from '#actors/master/scheduling/roles/roles.ts';
import type { AgentId, FrameworkId, RequestId } from '#protocol/core/ids.ts';
import { threadCpuMs } from '../load/cpu-time.ts';

export interface ClusterSize {
  readonly policy: PolicyName;
  readonly agents: number;
  /** Each application queues its tasks in its own role. */
  readonly applications?: number;
  /** The number of users who share each application's role. */
  readonly users?: number;
  readonly waiting?: number;
  /** Number of offer-based frameworks without constraints. */
  readonly offerFrameworks?: number;
}

/** Capacity of an agent, in default-sized tasks. */
const TASKS_PER_AGENT = 20;

export class EmulatedCluster {
  /** The allocator's longest turn, in ms of cpu time. */
  longestTurnMs = 0;
  private readonly ledger = new Ledger(new Roles());
  private readonly allocator: Allocator;
  private readonly size: ClusterSize;
  private readonly allocations: Allocation[] = [];
  private ended = 0;
  private submitted = 0;

  constructor(size: ClusterSize) {
    const { policy, agents, applications = 0, waiting = 0, offerFrameworks = 0 } = size;
    const { roles } = this.ledger;
    this.size = size;
    this.allocator = new Allocator(this.ledger, policies[policy]({ roles, isStrict: false }), {
      nowMs: Date.now,
    });
    for (let index = 0; index < agents; index++)
      this.ledger.open({
        agentId: `agent-${index}` as AgentId,
        hostname: `host-${index}`,
        attributes: { rack: `r${index % 40}` },
        total: { cpus: TASKS_PER_AGENT, mem: 64 * 1024, disk: 100_000, gpus: 0, ports: [] },
      });
    for (let index = 0; index < applications; index++)
      this.allocator.activateFramework(`app-${index}` as FrameworkId);
    for (let index = 0; index < waiting; index++) this.submit();
    for (let index = 0; index < offerFrameworks; index++) {
      const id = `framework-${index}` as FrameworkId;
      this.allocator.addOfferConsumer(id, `role-${index % 50}`, {
        excludes: () => false,
        isFull: () => false,
      });
      this.allocator.activateFramework(id);
    }
  }

  /** Queues tasks that are too large for any agent. */
  addUnschedulable(count: number): void {
    for (let index = 0; index < count; index++) this.submit(1000);
  }

  /**
   * Places `count` tasks in steady state: running tasks end to make room, and each placed task is
   * replaced in the queue.
   */
  churn(count: number): void {
    for (let placed = 0; placed < count;) {
      const { placements } = this.turn({
        placedMax: PLACEMENTS_PER_TURN,
        includeOfferQueues: false,
      });
      placed += placements.length;
      for (const { allocation } of placements) {
        this.allocations.push(allocation);
        this.submit();
      }
      if (placements.length < PLACEMENTS_PER_TURN) this.end(PLACEMENTS_PER_TURN);
      this.checkAccounting();
    }
  }

  offerAll(): void {
    for (let more = true; more;) {
      const turn = this.turn({ placedMax: PLACEMENTS_PER_TURN, includeOfferQueues: true });
      for (const { allocation } of turn.placements) this.allocations.push(allocation);
      more = turn.more;
      this.checkAccounting();
    }
  }

  releaseAll(): void {
    this.end(this.allocations.length);
    this.checkAccounting();
  }

  releaseOneByOne(count: number): void {
    for (let index = 0; index < count; index++) {
      this.end(1);
      this.offerAll();
    }
  }

  private turn(options: AllocateOptions) {
    // Use thread cpu time, to exclude concurrent garbage collection.
    const beforeMs = threadCpuMs();
    const result = this.allocator.allocate(options);
    this.longestTurnMs = Math.max(this.longestTurnMs, threadCpuMs() - beforeMs);
    return result;
  }

  private end(count: number): void {
    for (let index = 0; index < count && this.ended < this.allocations.length; index++)
      this.ledger.release(this.allocations[this.ended++]!);
  }

  private submit(cpus = 1): void {
    const { applications = 1, users = 1 } = this.size;
    const index = this.submitted++;
    const application = index % applications;
    this.allocator.enqueue({
      requestId: `task-${index}` as RequestId,
      frameworkId: `app-${application}` as FrameworkId,
      role: `team-${application % 10}/app-${application}`,
      user: `user-${Math.floor(index / applications) % users}`,
      priority: 0,
      order: index,
      resources: { cpus, mem: 1024 * (1 + (application % 3)), disk: 0, gpus: 0, ports: 0 },
      constraints: [],
    });
  }

  private checkAccounting(): void {
    const unbalanced = this.ledger.takeUnbalanced();
    if (unbalanced.length > 0)
      throw new Error(`resource accounting mismatch on agent ${unbalanced[0]}`);
  }
}
