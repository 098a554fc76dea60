/** Formats agents and frameworks for the legacy (pre-v1) endpoints. */

import type { Launch } from '#actors/master/model/launch.ts';
import { LazyMessage } from '#protocol/mesos/codec/incremental-writer.ts';
import { withDefaults } from '#protocol/mesos/codec/json-writer.ts';
import {
  toLegacyAttributes,
  toLegacyResources,
  toLegacyTask,
} from '#protocol/mesos/codec/legacy-format.ts';
import type { Mesos } from '#protocol/mesos/messages.ts';
import { toMesosRole } from '#protocol/mesos/resource-format.ts';
import { frameworkView } from '../views/frameworks.ts';
import type { FrameworkSnapshot } from '../views/snapshot.ts';
import { executorView, taskView } from '../views/tasks.ts';

type AgentView = Mesos<'master.Response.GetAgents.Agent'>;
type Entries = readonly Mesos<'Resource'>[];

export function toLegacyAgentInfo({ id, hostname, port, attributes }: Mesos<'AgentInfo'>) {
  return { id: id?.value, hostname, port, attributes: toLegacyAttributes(attributes) };
}

export function toLegacyAgent(agent: AgentView) {
  const { reserved, unreserved } = byReservation(agent, toLegacyResources);
  return {
    ...toLegacyAgentInfo(agent.agent_info),
    pid: agent.pid,
    registered_time: toSeconds(agent.registered_time),
    reregistered_time: toSeconds(agent.reregistered_time),
    resources: toLegacyResources(agent.total_resources),
    used_resources: toLegacyResources(agent.allocated_resources),
    offered_resources: toLegacyResources(agent.offered_resources),
    reserved_resources: reserved,
    unreserved_resources: unreserved,
    active: agent.active,
    deactivated: agent.deactivated,
    version: agent.version,
    capabilities: agent.capabilities?.map(({ type }) => type),
    drain_info: agent.drain_info,
    estimated_drain_start_time_seconds: toSeconds(agent.estimated_drain_start_time),
  };
}

export function toLegacyFullAgent(agent: AgentView) {
  const { reserved, unreserved } = byReservation(agent, (entries) => entries);
  return {
    ...toLegacyAgent(agent),
    reserved_resources_full: reserved,
    unreserved_resources_full: unreserved,
    used_resources_full: agent.allocated_resources,
    offered_resources_full: agent.offered_resources,
  };
}

export function toLegacyFrameworkSummary({ framework, usage }: FrameworkSnapshot) {
  const { framework_info, active, connected, recovered } = frameworkView(framework);
  const info = withDefaults('FrameworkInfo', framework_info);
  return {
    id: framework.id,
    name: info.name,
    used_resources: toLegacyResources(usage.used.entries()),
    offered_resources: toLegacyResources(usage.offered.entries()),
    capabilities: info.capabilities?.map(({ type = 'UNKNOWN' }) => type) ?? [],
    hostname: info.hostname ?? '',
    webui_url: info.webui_url ?? '',
    active,
    connected,
    recovered,
  };
}

export function toLegacyFramework(entry: FrameworkSnapshot): LazyMessage {
  const { framework, usage } = entry;
  const { info, subscribedAtMs, registeredAtMs = subscribedAtMs, tornDownAtMs = 0 } = framework;
  const { role = '*', roles = [] } = info;
  return new LazyMessage({
    ...toLegacyFrameworkSummary(entry),
    user: info.user,
    failover_timeout: info.failover_timeout,
    checkpoint: info.checkpoint ?? false,
    registered_time: registeredAtMs / 1000,
    unregistered_time: tornDownAtMs / 1000,
    principal: info.principal,
    resources: toLegacyResources([...usage.used.entries(), ...usage.offered.entries()]),
    reregistered_time: subscribedAtMs === registeredAtMs ? undefined : subscribedAtMs / 1000,
    ...(roles.length > 0 || framework.hasCapability('MULTI_ROLE') ? { roles } : { role }),
    tasks: entry.tasks.values().map(taskView).map(toLegacyTask),
    unreachable_tasks: entry.unreachable.values().map(taskView).map(toLegacyTask),
    completed_tasks: entry.completed.values().map(taskView).map(toLegacyTask),
    offers: entry.offers.values().map((offer) => ({
      id: offer.id.value,
      framework_id: framework.id,
      allocation_info: { role: toMesosRole(offer.allocation_info.role) },
      slave_id: offer.agent_id.value,
      resources: toLegacyResources(offer.resources),
    })),
    executors: entry.executors.values().map(toLegacyExecutor),
    labels: info.labels?.labels,
    offer_constraints: framework.offerConstraints?.constraints ?? {},
  });
}

function toLegacyExecutor(launch: Launch) {
  const { executor_id, name = '', command = {}, resources, labels, type } = executorView(launch);
  const { shell, value, arguments: argv = [] } = command;
  const uris = command.uris?.map(({ value, executable = false }) => ({ value, executable })) ?? [];
  return {
    executor_id: executor_id.value,
    name,
    framework_id: launch.framework.id,
    command: { shell, value, argv, uris },
    resources: toLegacyResources(resources),
    role: resources?.[0]?.allocation_info?.role,
    labels: labels?.labels,
    type,
    slave_id: launch.agentId,
  };
}

function byReservation({ total_resources = [] }: AgentView, format: (entries: Entries) => object) {
  const byRole = Map.groupBy(total_resources, ({ role }) => role);
  const unreserved = format(byRole.get('*') ?? []);
  byRole.delete('*');
  const reserved = Array.from(byRole, ([role, entries]) => [role, format(entries)]);
  return { unreserved, reserved: Object.fromEntries(reserved) };
}

function toSeconds(time: Mesos<'TimeInfo'> | undefined): number | undefined {
  return time && time.nanoseconds / 1e9;
}
