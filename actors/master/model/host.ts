/** What the leading master reads from the tree about hosts and their agents. */

import { z } from 'zod';
import type { HostNames } from '#protocol/agents/host-names.ts';
import { resources } from '#protocol/agents/message-fields.ts';
import type { AgentInfo } from '#protocol/agents/messages.ts';
import { type HostProcesses, hostProcesses } from '#protocol/cluster/host-api.ts';
import type { AgentId } from '#protocol/core/ids.ts';
import { limits } from '#protocol/core/limits.ts';
import type { Resources } from '#protocol/resources/resources.ts';

/** The master's part of supervisor/hosts/model/registry.ts. */
const registrySchema = z.object({
  hosts: z.array(
    hostProcesses.extend({
      id: z.string().regex(/^[\w-]{1,64}$/),
      joined: z.object({}).optional(),
      leaving: z.object({}).optional(),
    }),
  ),
  standalone: hostProcesses.optional(),
});

export interface Member extends HostProcesses {
  readonly id: string;
  readonly isJoined: boolean;
  readonly isLeaving: boolean;
  /** Unlike an agent's id, its name outlasts its data. */
  readonly agentNames: readonly string[];
}

/** Throws if the host registry is not valid. */
export function decodeMembers(data: Uint8Array): Member[] {
  const { hosts, standalone } = registrySchema.parse(JSON.parse(new TextDecoder().decode(data)));
  if (hosts.length === 0 && standalone) hosts.push({ ...standalone, id: standalone.name });
  return hosts.map(({ joined, leaving, ...host }) => ({
    ...host,
    isJoined: joined !== undefined,
    isLeaving: leaving !== undefined,
    agentNames: joined
      ? [host.id]
      : Array.from({ length: host.agents }, (_, index) => `agent-${index + 1}`),
  }));
}

/** Data of `/mesozoo/host-agents/<agent name>`: what the agent stated when it last registered. */
export const agentRecord = z.object({
  agentId: z.string().transform((id) => id as AgentId),
  hostname: z.string(),
  ip: z.string().optional(),
  total: z.custom<Resources>(resources),
  attributes: z.record(z.string(), z.string()),
  account: z.object({ name: z.string(), uid: z.number() }).optional(),
  /** Stored, so that a change of leader does not make the cluster look healthy. */
  downSinceMs: z.number().optional(),
});
export type AgentRecord = z.output<typeof agentRecord>;

export function toAgentRecord(agentId: AgentId, info: AgentInfo & HostNames): AgentRecord {
  const { machineName: hostname, ip, total, attributes, account } = info;
  // A trusted agent's attributes have no limit, and a rejected write would end the leadership.
  const isOversized = JSON.stringify(attributes).length > limits.agentInfoBytes;
  return { agentId, hostname, ip, total, attributes: isOversized ? {} : attributes, account };
}
