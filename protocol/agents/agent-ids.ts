/**
 * An agent's id encodes whether it runs on a host that joined with a certificate, and on which.
 * Subjects and keys are derived from the id alone, so authorizing an agent needs no lookup
 * (docs/design/access.md#joined-hosts).
 */
import { type AgentId, getAgentName } from '../core/ids.ts';

const JOINED_HOST_AGENT_ID = /^([A-Za-z0-9][A-Za-z0-9_-]{0,62})-M[0-9a-f]{8}-S\d{1,4}$/;

/**
 * Returns the name of the agent's joined host. Undefined for an agent that has the system secret.
 */
export function parseJoinedHost(agentId: string): string | undefined {
  return JOINED_HOST_AGENT_ID.exec(agentId)?.[1];
}

/**
 * `unique` is 16 hexadecimal digits. `name` is a readable prefix; an agent on a joined host uses
 * the host's name. As in Mesos, an id ends in a number, by which mesos-dns distinguishes agents.
 */
export function newAgentId(
  unique: string,
  {
    name,
    joinedHost,
  }: { readonly name?: string | undefined; readonly joinedHost?: string | undefined },
): AgentId {
  const end = `S${Number.parseInt(unique.slice(8), 16) % 10_000}`;
  if (joinedHost !== undefined) return `${joinedHost}-M${unique.slice(0, 8)}-${end}` as AgentId;
  const readable = name?.replace(/[^A-Za-z0-9_-]+/g, '-').slice(0, 40);
  return `${readable ? `${readable}-` : ''}${unique}-${end}` as AgentId;
}

export { getAgentName };

/** The first host names its agents `agent-N`; the others use their host id. */
export function isAgentOnHost({ id }: { id: string }, isFirst: boolean, agentId: string): boolean {
  const name = getAgentName(agentId);
  return isFirst ? /^agent-\d+$/.test(name) : name === id;
}

/**
 * Returns a placeholder such as `worker-*`, which stands for the agent's successors in a restored
 * cluster. It drops the random suffix of a joined host too, because the host joins again.
 */
export function toSuccessorPattern(agentId: AgentId): AgentId {
  return `${getAgentName(agentId).replace(/-([0-9a-f]{6}|\*)$/, '')}-*` as AgentId;
}
