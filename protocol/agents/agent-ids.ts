/**
 * The id of an agent says whether it runs on a machine that has joined with a certificate, and on which. Subjects and keys
 * follow from the id alone, so nobody has to look anything up to know whom an agent may speak for (decision 50).
 */
import type { AgentId } from '../core/ids.ts';

/** Of a joined machine. No name is given twice in a cluster: its key is derived from it. */
export const machineNameForm = /^[A-Za-z0-9][A-Za-z0-9_-]{0,62}$/;

const OF_MACHINE = /^([A-Za-z0-9][A-Za-z0-9_-]{0,62})-M[0-9a-f]{8}-S\d{1,4}$/;

/** Undefined for an agent that has the system's secret. */
export function machineOf(agentId: string): string | undefined {
  return OF_MACHINE.exec(agentId)?.[1];
}

/**
 * `unique`: 16 hexadecimal digits. `name` is for people; the agent of a machine has that of its machine. Ids end as those
 * of Mesos do, in a number by which mesos-dns tells agents apart.
 */
export function newAgentId(
  unique: string,
  { name, machine }: { readonly name?: string | undefined; readonly machine?: string | undefined },
): AgentId {
  const end = `S${Number.parseInt(unique.slice(8), 16) % 10_000}`;
  if (machine !== undefined) return `${machine}-M${unique.slice(0, 8)}-${end}` as AgentId;
  const readable = name?.replace(/[^A-Za-z0-9_-]+/g, '-').slice(0, 40);
  return `${readable ? `${readable}-` : ''}${unique}-${end}` as AgentId;
}

/** What people call it: its id without the random end. Agents that follow each other on one machine have the same. */
export function agentNameOf(agentId: string): string {
  return /^(.+)-(?:M[0-9a-f]{8}|[0-9a-f]{16})-S\d{1,4}$/.exec(agentId)?.[1] ?? agentId;
}
