/** Chooses the name by which parallel jobs tell this agent from others, and connect to it. */
import { isIPv4 } from 'node:net';
import { hostname as getSystemHostname } from 'node:os';
import { isLocalIp, resolveAddresses } from '../../net/local-address.ts';

interface AgentIdentity {
  readonly hostname: string;
  readonly ip: string;
  readonly agentsPerHost?: number | undefined;
  /** Counts the agents of one host from 1. */
  readonly agentNumber?: number | undefined;
}

/**
 * Returns undefined if the hostname will do, or was set by the operator. Otherwise returns an
 * address, because no other name resolves without a change to the system's configuration.
 */
export async function chooseNodeName(agent: AgentIdentity): Promise<string | undefined> {
  const { hostname, ip, agentsPerHost = 1, agentNumber = 1 } = agent;
  if (hostname !== getSystemHostname() || !isIPv4(ip)) return undefined;
  const isLoopback = ip.startsWith('127.');
  // Open MPI takes the hostname and 127.0.0.1 for mpirun's own node, so no agent may keep those.
  if (isLoopback) return agentsPerHost > 1 ? `127.0.2.${agentNumber}` : undefined;
  // Other hosts reach only one address, but inet_aton(3) reads it with any number of octal zeros.
  if (agentNumber > 1)
    return ip.replace(/^\d+/, (first) => '0'.repeat(agentNumber - 1) + Number(first).toString(8));
  // After a change of address, the name may still stand for the old one.
  const named = await resolveAddresses(hostname);
  return named.some((each) => each === ip || isLocalIp(each)) ? undefined : ip;
}
