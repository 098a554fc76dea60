/** Ledger, roles and allocator of one leadership, with agents and frameworks that only take part in the books. */

import {
  type AllocateOptions,
  Allocator,
  PLACEMENTS_PER_TURN,
} from '../../actors/master/scheduling/allocator/allocator.ts';
import { type Allocation, Ledger } from '../../actors/master/scheduling/ledger/ledger.ts';
import type { PolicyName } from '../../actors/master/scheduling/policies/contract.ts';
import { policies } from '../../actors/master/scheduling/policies/policies.ts';
import { Roles } from '../../actors/master/scheduling/roles/roles.ts';
import type { AgentId, FrameworkId, RequestId } from '../../protocol/core/ids.ts';
import { threadCpuMs } from '../load/cpu-time.ts';

export interface ClusterSize {
  readonly policy: PolicyName;
  readonly agents: number;
  /** Each waits in a role of its own. */
  readonly applications?: number;
  readonly waiting?: number;
  /** Frameworks that take anything. */
  readonly takers?: number;
}

/** Of an agent, in tasks of the usual size. */
const TASKS_PER_AGENT = 20;

export class EmulatedCluster {
  /** Of the allocator, in milliseconds of processor time. */
  longestTurnMs = 0;
  private readonly ledger = new Ledger(new Roles());
  private readonly allocator: Allocator;
  private readonly size: ClusterSize;
  private readonly held: Allocation[] = [];
  private ended = 0;
  private submitted = 0;

  constructor(size: ClusterSize) {
    const { policy, agents, applications = 0, waiting = 0, takers = 0 } = size;
    const { roles } = this.ledger;
    this.size = size;
    this.allocator = new Allocator(this.ledger, policies[policy]({ roles, isStrict: false }));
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
    for (let index = 0; index < takers; index++) {
      const id = `framework-${index}` as FrameworkId;
      this.allocator.addOfferConsumer(id, `role-${index % 50}`, {
        excludes: () => false,
        isFull: () => false,
      });
      this.allocator.activateFramework(id);
    }
  }

  /** They ask for more than any agent has. */
  addImpossible(count: number): void {
    for (let index = 0; index < count; index++) this.submit(1000);
  }

  /** Places so many: as tasks end others take their place, and new ones are submitted. */
  churn(count: number): void {
    for (let placed = 0; placed < count; ) {
      const { placements } = this.turn({
        placedMax: PLACEMENTS_PER_TURN,
        includeOfferQueues: false,
      });
      placed += placements.length;
      for (const { allocation } of placements) {
        this.held.push(allocation);
        this.submit();
      }
      if (placements.length < PLACEMENTS_PER_TURN) this.end(PLACEMENTS_PER_TURN);
      this.check();
    }
  }

  offerAll(): void {
    for (let more = true; more; ) {
      const turn = this.turn({ placedMax: PLACEMENTS_PER_TURN, includeOfferQueues: true });
      for (const { allocation } of turn.placements) this.held.push(allocation);
      more = turn.more;
      this.check();
    }
  }

  returnAll(): void {
    this.end(this.held.length);
    this.check();
  }

  returnOneByOne(count: number): void {
    for (let index = 0; index < count; index++) {
      this.end(1);
      this.offerAll();
    }
  }

  private turn(options: AllocateOptions) {
    // Of this thread alone: others collect garbage beside it.
    const beforeMs = threadCpuMs();
    const result = this.allocator.allocate(options);
    this.longestTurnMs = Math.max(this.longestTurnMs, threadCpuMs() - beforeMs);
    return result;
  }

  private end(count: number): void {
    for (let index = 0; index < count && this.ended < this.held.length; index++)
      this.ledger.release(this.held[this.ended++]!);
  }

  private submit(cpus = 1): void {
    const { applications = 1 } = this.size;
    const index = this.submitted++;
    const application = index % applications;
    this.allocator.enqueue({
      requestId: `task-${index}` as RequestId,
      frameworkId: `app-${application}` as FrameworkId,
      role: `team-${application % 10}/app-${application}`,
      user: 'local',
      priority: 0,
      order: index,
      resources: { cpus, mem: 1024 * (1 + (application % 3)), disk: 0, gpus: 0, ports: 0 },
      constraints: [],
    });
  }

  private check(): void {
    const wrong = this.ledger.takeUnbalanced();
    if (wrong.length > 0) throw new Error(`resource accounting mismatch on agent ${wrong[0]}`);
  }
}
