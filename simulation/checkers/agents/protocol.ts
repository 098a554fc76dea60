/** Shows the messages between masters and agents to the checkers of each agent and master. */

import { splitAgentMessage, splitMasterMessage } from '#protocol/agents/batches.ts';
import type { AgentMessage, MasterMessage } from '#protocol/agents/messages.ts';
import { decode } from '#protocol/core/codec.ts';
import { createSubjects } from '#protocol/nats/subjects.ts';
import { isForeign } from '../../network/settings.ts';
import type { AgentNode } from '../../nodes/agent.ts';
import { CLUSTER, type ClusterNode } from '../../nodes/node.ts';
import type { World } from '../../world/world.ts';
import { CheckpointChecker } from './checkpoints.ts';
import { ProbeChecker } from './probes.ts';
import { RegistryChecker } from './registry.ts';
import { ReportChecker } from './reports.ts';

const TO_AGENTS = createSubjects(CLUSTER).toAgent('' as never);
const TO_MASTERS = createSubjects(CLUSTER).toMaster('' as never);

/** Must be called after the workloads have set their own hooks of the network. */
export function checkAgentProtocol(world: World, nodes: readonly ClusterNode[]): void {
  const agents = nodes.filter((node): node is AgentNode => node.kind === 'agent');
  if (agents.length === 0) return;
  const checkers = new Map(
    agents.map((agent) => [
      agent.name,
      [
        new CheckpointChecker(world, agent),
        new ReportChecker(world, agent),
        new ProbeChecker(world, agent),
      ],
    ]),
  );
  const registries = new Map(
    nodes
      .filter(({ kind }) => kind === 'master')
      .map((master) => [master.name, new RegistryChecker(world, master)]),
  );
  const { onSent, onDelivered } = world.server;
  world.server.onSent = (from, sent) => {
    onSent?.(from, sent);
    if (sent.subject.startsWith(TO_AGENTS))
      registries
        .get(from)
        ?.onSent(
          sent.subject.slice(TO_AGENTS.length),
          decode(sent.payload).value as unknown as MasterMessage,
        );
    if (!sent.subject.startsWith(TO_MASTERS)) return;
    if (isForeign(sent.subject.slice(TO_MASTERS.length)))
      world.violations.report('epoch-fencing', `${from} follows the master of another cluster`);
    for (const message of splitAgentMessage(
      decode(sent.payload).value as unknown as AgentMessage,
    )) {
      for (const checker of checkers.get(from) ?? []) checker.onSent(message);
      if (message.type !== 'status') continue;
      const fault = agents.find(({ name }) => name === from)?.taskProcesses.fault;
      for (const registry of registries.values()) registry.onStatusSent(message, fault);
    }
  };
  world.server.onDelivered = (to, sent, queue) => {
    onDelivered?.(to, sent, queue);
    if (!sent.subject.startsWith(TO_AGENTS)) return;
    for (const message of splitMasterMessage(
      decode(sent.payload).value as unknown as MasterMessage,
    ))
      for (const checker of checkers.get(to) ?? []) checker.onReceived(message);
  };
}
