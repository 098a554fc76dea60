/** Collects the problems of the kernel's components, and derives those that span several. */

import { listHostProblems, mapHostNames } from '#protocol/cluster/agent-problems.ts';
import type { Problem } from '#protocol/cluster/problems.ts';
import { limits } from '#protocol/core/limits.ts';
import { listServiceProblems } from '#protocol/services/service-alerts.ts';
import { formatTaskNumber } from '#protocol/tasks/text/task-label.ts';
import type { BundledFramework } from '../../client/system/bundled-framework.ts';
import { checkTable } from '../../shared/auth/shared-limit.ts';
import { listUnlimitedWaits } from '../agents/unreachable-wait.ts';
import { listDisconnectedFrameworks, listUnschedulable } from '../api/overview/overview.ts';
import { listImageProblems } from '../frameworks/image-permission.ts';
import type { Kernel } from '../kernel/kernel.ts';
import { ServerMonitor } from '../problems/server-monitor.ts';
import { listClockProblems } from '../problems/untrusted-clock.ts';
import { MissingRoutes } from '../relay/missing-routes.ts';
import type { SubmissionListener } from '../submissions/listener.ts';

/** Nothing says whether an agent that was started by hand is meant to return. */
const REMOVAL_LISTED_MS = 3_600_000;
const DROP_LISTED_MS = 900_000;

const DROPPED_REQUESTS: Problem = {
  code: 'REQUESTS_DROPPED',
  severity: 'warning',
  object: 'cluster',
  message: 'the leading master has dropped task requests that no leader had confirmed',
  remedy: 'look for "dropped" in its log, and have the senders repeat what has no task',
};

/** Call once, after recovery. */
export function addKernelSources(
  kernel: Kernel,
  tasks: BundledFramework,
  listener: SubmissionListener,
): void {
  const servers = new ServerMonitor(kernel);
  const { skipped, duplicates, volumeController } = kernel;
  for (const source of [skipped, tasks, new MissingRoutes(kernel), duplicates, volumeController])
    kernel.problems.add(() => source.listProblems());
  kernel.problems.add(() => kernel.mover.listProblems());
  kernel.problems.add(function* () {
    const hosts = kernel.hosts.list();
    const reports = { hosts, agents: kernel.agents.listImpairedViews() };
    const services = kernel.catalog.listener?.listSummaries() ?? [];
    // Under a supervisor, a master knows only the address of its host.
    const { hostname } = kernel.options;
    const ownHost = hosts.find(({ address, masters }) => address === hostname && masters > 0);
    yield* listClockProblems(kernel.trustedClock, ownHost?.name ?? hostname);
    yield* servers.listProblems(hosts);
    yield* listHostProblems(reports);
    yield* listRemovedAgents(kernel);
    yield* listUnlimitedWaits(kernel);
    yield* kernel.agentController.leavingHosts.listProblems();
    yield* kernel.options.describeOtherClusters?.() ?? [];
    yield* listImageProblems(kernel, kernel.frameworks.all());
    yield* listServiceProblems(services, mapHostNames(reports), kernel.clock.wallMs());
    // Agents and frameworks need some time to find a new leader.
    if (kernel.leader.isSettled()) {
      yield* listStalledWork(kernel, tasks);
      yield* volumeController.listStranded((id) => kernel.hosts.findAgent(id) !== undefined);
    }
    yield* listFillingTables(kernel, hosts.length);
    if (kernel.clock.monotonicMs() - listener.droppedAtMs < DROP_LISTED_MS) yield DROPPED_REQUESTS;
  });
}

function* listRemovedAgents({ eventBus, hosts, maintenance, clock }: Kernel): Generator<Problem> {
  for (const agent of eventBus.recentlyLost.values()) {
    const { id, info, lastSeenAtMs } = agent;
    if (info === undefined || hosts.listedAgents.has(agent) || maintenance.get(id)) continue;
    if (clock.monotonicMs() - lastSeenAtMs > REMOVAL_LISTED_MS) continue;
    yield {
      code: 'AGENT_UNREACHABLE',
      severity: 'warning',
      object: `host/${info.hostname}`,
      message: `an agent on ${info.hostname} was removed, because it was unreachable`,
      remedy: 'start it again, unless it is retired',
    };
  }
}

function* listStalledWork(kernel: Kernel, tasks: BundledFramework): Generator<Problem> {
  const unschedulable = { code: 'TASK_UNSCHEDULABLE', severity: 'warning' } as const;
  if (kernel.allocator.candidates.size > 0)
    for (const { frameworkId, taskId, number, name, count } of listUnschedulable(kernel, tasks)) {
      const task = taskId && formatTaskNumber({ taskId, number });
      const subject = task ? `task ${task} (${name})` : `a request of the framework ${frameworkId}`;
      yield {
        ...unschedulable,
        object: task ? `task/${task}` : `framework/${frameworkId}`,
        message: `${subject}${count > 1 ? ` and ${count - 1} similar` : ''} cannot be scheduled on any active agent, even an idle one`,
        remedy: `${task ? `see "mesozoo explain ${task}", and ` : ''}request less or add a host`,
      };
    }
  // A cluster that only serves ZooKeeper's clients needs no agent, and an absent host is a problem
  // of its own.
  else if (kernel.allocator.pendingCount > 0 && !kernel.hosts.list().some(({ outage }) => outage))
    yield {
      ...unschedulable,
      object: 'cluster',
      message: 'tasks are waiting, but no agent is active',
      remedy: 'see "mesozoo agent ls"; an operator can start, repair or undrain one',
    };
  for (const { frameworkId, name, owner } of listDisconnectedFrameworks(kernel))
    yield {
      code: 'FRAMEWORK_DISCONNECTED',
      severity: 'warning',
      object: `framework/${frameworkId}`,
      owner,
      message: `the framework ${name} is disconnected, so no scheduler manages its tasks`,
      remedy: `${owner} can start its scheduler again, or tear it down`,
    };
}

/** Leaves out the tables of requests in progress, which empty themselves. */
function* listFillingTables(kernel: Kernel, hostCount: number): Generator<Problem> {
  const { users, operators, maintenance } = kernel;
  for (const shared of [
    kernel.frameworks,
    kernel.calls,
    kernel.secrets,
    kernel.sources,
    kernel.volumes,
  ])
    yield* shared.listProblems(users.getHolder);
  const tables = [
    ['users', users.count, limits.users, 'user rm'],
    ['grants', users.allGrants().length, limits.grants, 'revoke'],
    ['roles', operators.roles.countConfigured(), limits.roles, 'role rm'],
    ['hosts', hostCount, limits.hosts, 'leave'],
    ['drains', maintenance.drainCount, limits.agentsInMaintenance, 'agent undrain'],
  ] as const;
  for (const [what, used, limit, command] of tables) {
    const remedy = `an operator can remove some with "mesozoo ${command}"`;
    yield* checkTable(what, used, { what, limit, remedy });
  }
}
