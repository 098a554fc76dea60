/** `/state`: the agent, and its frameworks with their executors and tasks. */

import { AGENT_CAPABILITIES, versionInfo } from '#actors/shared/http/version.ts';
import {
  toLegacyAttributes,
  toLegacyResources,
  toLegacyTask,
} from '#protocol/mesos/codec/legacy-format.ts';
import { toMesosRole, toWireResources } from '#protocol/mesos/resource-format.ts';
import { toMesos } from '#protocol/resources/mesos-resources.ts';
import type { AgentContext } from '../context/context.ts';
import { agentInfoView, flagsView } from '../views/agent.ts';
import {
  collectResources,
  type ExecutorView,
  groupByExecutor,
  groupByFramework,
} from '../views/executors.ts';
import { getDirectory } from '../views/sandbox-paths.ts';
import { taskView } from '../views/tasks.ts';

export function stateView(context: AgentContext) {
  const { options, registration, history, started } = context;
  const { hostname, port, resources, attributes } = agentInfoView(context);
  const executors = groupByExecutor(history.all());
  const frameworks = groupByFramework(executors);
  const held = executors.filter(({ isLive }) => isLive).flatMap(collectResources);
  const byRole = Map.groupBy(held, ({ reservations }) => reservations?.at(-1)?.role);
  const select = (isLive: boolean) =>
    frameworks.filter((each) => each.isLive === isLive).map((each) => oldFramework(context, each));
  return {
    ...versionInfo,
    start_time: started.wallMs / 1000,
    id: registration.agentId,
    pid: `slave(1)@${options.ip ?? '127.0.0.1'}:${port}`,
    hostname,
    capabilities: AGENT_CAPABILITIES,
    resources: toLegacyResources(resources),
    // The masters track reservations. An agent knows only the part that its tasks use.
    reserved_resources: {},
    unreserved_resources: toLegacyResources(resources),
    reserved_resources_full: {},
    unreserved_resources_full: toWireResources(toMesos(options.total), { isRefined: false }),
    reserved_resources_allocated: Object.fromEntries(
      [...byRole].flatMap(([role, entries]) => (role ? [[role, toLegacyResources(entries)]] : [])),
    ),
    unreserved_resources_allocated: toLegacyResources(byRole.get(undefined)),
    resource_providers: [],
    attributes: toLegacyAttributes(attributes),
    master_hostname: context.masterHostname(),
    flags: flagsView(context),
    frameworks: select(true),
    completed_frameworks: select(false),
  };
}

function oldFramework(
  context: AgentContext,
  { info, executors }: ReturnType<typeof groupByFramework>[number],
) {
  const { name, user, failover_timeout = 0, checkpoint = false, hostname = '', principal } = info;
  const select = (isLive: boolean) =>
    executors.filter((each) => each.isLive === isLive).map((each) => oldExecutor(context, each));
  return {
    id: info.id.value,
    name,
    user,
    failover_timeout,
    checkpoint,
    hostname,
    principal,
    ...(info.roles?.length
      ? { roles: info.roles.map(toMesosRole) }
      : { role: toMesosRole(info.role ?? '*') }),
    executors: select(true),
    completed_executors: select(false),
  };
}

function oldExecutor(context: AgentContext, executor: ExecutorView) {
  const { info, containerId, role, tasks } = executor;
  const select = (isLive: boolean) =>
    tasks
      .filter(({ end }) => (end === undefined) === isLive)
      .map((record) => toLegacyTask(taskView(record, executor, context.options.ip)));
  return {
    id: info.executor_id.value,
    name: info.name ?? '',
    source: info.source ?? '',
    container: containerId.value,
    directory: getDirectory(context, executor),
    resources: toLegacyResources(collectResources(executor)),
    role: toMesosRole(role),
    labels: info.labels?.labels,
    type: info.type,
    tasks: select(true),
    queued_tasks: [],
    completed_tasks: select(false),
  };
}
