/**
 * A host has one name in the cluster, whatever its machine is called
 * (docs/design/hosts.md#host-names).
 */

export interface HostNames {
  /** The name of the agent's host in `mesozoo host ls`. Without such a host, the `machineName`. */
  readonly hostname: string;
  /** The hostname that the agent reports. Programs that resolve a name to connect get this one. */
  readonly machineName: string;
  /** The `machineName`, unless that is the name of a host. It selects the host like its name. */
  readonly alias: string | undefined;
}

/**
 * Returns an agent's name in Slurm's lists, given its attribute `nodeName`. A plain address there
 * only stands in for a name that does not resolve. One with a leading zero, or on loopback, tells
 * the agents of one host apart (runtime/agent/host/node-name.ts).
 */
export function getListedNodeName(hostname: string, nodeName = hostname): string {
  return /^(?!0|127\.)\d+(\.\d+){3}$/.test(nodeName) ? hostname : nodeName;
}
