/** `/state`: the agent, and its frameworks with their executors and tasks. */
import { oldAttributes, oldResources, oldTask } from '../../../../protocol/mesos/old-forms.ts';
import { mesosRole, resourcesInForm } from '../../../../protocol/mesos/resource-forms.ts';
import { toMesos } from '../../../../protocol/resources/entries.ts';
import { AGENT_CAPABILITIES, versionInfo } from '../../../shared/http/version.ts';
import type { AgentContext } from '../contract.ts';
import { directoryOf } from '../sandbox-paths.ts';
import { agentInfoView, flagsView } from '../views/agent.ts';
import { executorsOf, frameworksOf, resourcesOf, type ShownExecutor } from '../views/executors.ts';
import { taskView } from '../views/tasks.ts';

export function stateView(context: AgentContext) {
  const { options, registration, chronicle, started } = context;
  const { hostname, port, resources, attributes } = agentInfoView(context);
  const executors = executorsOf(chronicle.all());
  const frameworks = frameworksOf(executors);
  const held = executors.filter(({ isLive }) => isLive).flatMap(resourcesOf);
  const byRole = Map.groupBy(held, ({ reservations }) => reservations?.at(-1)?.role);
  const shown = (isLive: boolean) =>
    frameworks.filter((each) => each.isLive === isLive).map((each) => oldFramework(context, each));
  return {
    ...versionInfo,
    start_time: started.wallMs / 1000,
    id: registration.agentId,
    pid: `slave(1)@${options.ip ?? '127.0.0.1'}:${port}`,
    hostname,
    capabilities: AGENT_CAPABILITIES,
    resources: oldResources(resources),
    // Reservations are kept by the masters: an agent knows only what its tasks hold of them.
    reserved_resources: {},
    unreserved_resources: oldResources(resources),
    reserved_resources_full: {},
    unreserved_resources_full: resourcesInForm(toMesos(options.total), { isRefined: false }),
    reserved_resources_allocated: Object.fromEntries(
      [...byRole].flatMap(([role, entries]) => (role ? [[role, oldResources(entries)]] : [])),
    ),
    unreserved_resources_allocated: oldResources(byRole.get(undefined)),
    resource_providers: [],
    attributes: oldAttributes(attributes),
    master_hostname: context.masterHostname(),
    flags: flagsView(context),
    frameworks: shown(true),
    completed_frameworks: shown(false),
  };
}

function oldFramework(
  context: AgentContext,
  { info, executors }: ReturnType<typeof frameworksOf>[number],
) {
  const { name, user, failover_timeout = 0, checkpoint = false, hostname = '', principal } = info;
  const shown = (isLive: boolean) =>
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
      ? { roles: info.roles.map(mesosRole) }
      : { role: mesosRole(info.role ?? '*') }),
    executors: shown(true),
    completed_executors: shown(false),
  };
}

function oldExecutor(context: AgentContext, executor: ShownExecutor) {
  const { info, containerId, role, tasks } = executor;
  const shown = (isLive: boolean) =>
    tasks
      .filter(({ end }) => (end === undefined) === isLive)
      .map((record) => oldTask(taskView(record, executor, context.options.ip)));
  return {
    id: info.executor_id.value,
    name: info.name ?? '',
    source: info.source ?? '',
    container: containerId.value,
    directory: directoryOf(context, executor),
    resources: oldResources(resourcesOf(executor)),
    role: mesosRole(role),
    labels: info.labels?.labels,
    type: info.type,
    tasks: shown(true),
    queued_tasks: [],
    completed_tasks: shown(false),
  };
}
