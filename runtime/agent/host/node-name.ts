/** Chooses the name by which parallel jobs tell this agent from others, and connect to it. */
import { isIPv4 } from 'node:net';
import { hostname as getSystemHostname } from 'node:os';
import { isLocalIp, resolveAddresses } from '../../net/local-address.ts';

interface AgentIdentity {
  readonly hostname: string;
  /** The host's name in the cluster, which does not follow a change of the hostname. */
  readonly listedName?: string | undefined;
  readonly ip: string;
  readonly agentsPerHost?: number | undefined;
  /** Counts the agents of one host from 1. */
  readonly agentNumber?: number | undefined;
}

/**
 * Returns undefined if the hostname will do, or was set by the operator. Otherwise returns the
 * host's name in the cluster if that resolves, or else an address, because programs connect to it.
 */
export async function chooseNodeName(agent: AgentIdentity): Promise<string | undefined> {
  const { hostname, listedName = hostname, ip, agentsPerHost = 1, agentNumber = 1 } = agent;
  if (hostname !== getSystemHostname() || !isIPv4(ip)) return undefined;
  const isLoopback = ip.startsWith('127.');
  // Open MPI takes the hostname and 127.0.0.1 for mpirun's own node, so no agent may keep those.
  if (isLoopback) return agentsPerHost > 1 ? `127.0.2.${agentNumber}` : undefined;
  // Other hosts reach only one address, but inet_aton(3) reads it with any number of octal zeros.
  if (agentNumber > 1)
    return ip.replace(/^\d+/, (first) => '0'.repeat(agentNumber - 1) + Number(first).toString(8));
  if (listedName !== hostname && (await resolveAddresses(listedName)).includes(ip))
    return listedName;
  // After a change of address, the name may still stand for the old one.
  const named = await resolveAddresses(hostname);
  return named.some((each) => each === ip || isLocalIp(each)) ? undefined : ip;
}
