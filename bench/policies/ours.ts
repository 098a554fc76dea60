/**
 * The master's ledger and allocator as a scheduler for traces. A job is a gang on agents of eight
 * cpus, and each group of users has a role with default settings. Nothing is preempted.
 */
import { Allocator } from '#actors/master/scheduling/allocator/allocator.ts';
import { type Allocation, Ledger } from '#actors/master/scheduling/ledger/ledger.ts';
import type { PolicyName } from '#actors/master/scheduling/policies/contract.ts';
import { policies } from '#actors/master/scheduling/policies/policies.ts';
import { Roles } from '#actors/master/scheduling/roles/roles.ts';
import type { AgentId, FrameworkId, RequestId } from '#protocol/core/ids.ts';
import { hasSucceeded, type TraceScheduler } from './replay.ts';
import { getDurationSeconds, type Job, type Trace } from './trace.ts';

const CPUS_PER_AGENT = 8;
const GPUS_PER_AGENT = 4;
const frameworkId = 'tasks' as FrameworkId;

export function createOurs(
  { cpus, gpus }: Trace,
  name: PolicyName,
  backfills: boolean,
): TraceScheduler {
  let nowMs = 0;
  const ledger = new Ledger(new Roles());
  // Users can turn backfill off only for `fcfs`, but the allocator can for every policy.
  const policy = {
    ...policies[name]({ roles: ledger.roles, isStrict: !backfills }),
    isStrict: !backfills,
  };
  const allocator = new Allocator(ledger, policy, { nowMs: () => nowMs });
  allocator.activateFramework(frameworkId);
  for (let index = 0; index * CPUS_PER_AGENT < cpus; index++) {
    const getShare = (total: number, perAgent: number) =>
      Math.max(0, Math.min(perAgent, total - index * perAgent));
    ledger.open({
      agentId: `agent-${index}` as AgentId,
      hostname: `host-${index}`,
      attributes: {},
      total: {
        cpus: getShare(cpus, CPUS_PER_AGENT),
        gpus: getShare(gpus, GPUS_PER_AGENT),
        mem: 0,
        disk: 0,
        ports: [],
      },
    });
  }
  const jobs: Job[] = [];
  const allocations = new Map<Job, Allocation[]>();

  return {
    submit(job, nowSeconds) {
      nowMs = nowSeconds * 1000;
      const order = jobs.push(job) - 1;
      allocator.enqueue({
        requestId: `job-${order}` as RequestId,
        frameworkId,
        // `fcfs` and `lrf` ignore roles, so their users share one queue.
        role: policy.rankRole === undefined ? 'default' : job.group,
        user: job.user,
        kind: job.name,
        priority: 0,
        order,
        resources: { cpus: 1, gpus: job.gpusPerRank, mem: 0, disk: 0, ports: 0 },
        constraints: [],
        gang: job.ranks === 1 ? undefined : { ranks: job.ranks, perAgent: CPUS_PER_AGENT },
        timeLimitMs: job.limitSeconds && job.limitSeconds * 1000,
      });
    },
    end(job, nowSeconds) {
      nowMs = nowSeconds * 1000;
      for (const allocation of allocations.get(job)!) {
        allocator.runTimes.record(allocation, getDurationSeconds(job) * 1000, hasSucceeded(job));
        ledger.release(allocation);
      }
      allocations.delete(job);
    },
    schedule(nowSeconds) {
      nowMs = nowSeconds * 1000;
      const { placements } = allocator.allocate({
        placedMax: Number.POSITIVE_INFINITY,
        includeOfferQueues: false,
      });
      const byJob = Map.groupBy(placements, ({ request }) => jobs[request!.order]!);
      for (const [job, ranks] of byJob)
        allocations.set(
          job,
          ranks.map(({ allocation }) => allocation),
        );
      return [...byJob.keys()];
    },
  };
}
