/**
 * The private networks of an application, and the ports that Docker publishes from them
 * (docs/design/services.md#private-networks).
 */
import { z } from 'zod';
import { portNumber, portProtocol } from '../../tasks/spec/container-info.ts';
import type { ContainerRequest } from '../../tasks/spec/container-request.ts';

/** A service with an image joins this network unless it names others. */
export const DEFAULT_NETWORK = 'default';
/**
 * The `container.network` of a task on private networks. The agent replaces it by the task's
 * `NetworkAttachment`. No such network exists, so a task that only names it does not start.
 */
export const PRIVATE_NETWORK = 'mesozoo-private';
const NETWORKS_MAX = 16;
const ALIASES_MAX = 16;
const HOST_PORTS_MAX = 128;

const name = z.string().regex(/^\w[\w.-]{0,127}$/, 'at most 128 letters, digits, "_", "." and "-"');
const internal = z.boolean().optional();

function buildNetworkMap<Entry extends z.ZodType>(entry: Entry) {
  return z
    .record(name, entry, 'expected a map from names to settings, such as {default: {}}')
    .refine((all) => Object.keys(all).length <= NETWORKS_MAX, `at most ${NETWORKS_MAX} networks`)
    .optional();
}

export const applicationNetworks = buildNetworkMap(
  z.strictObject({ internal: internal.describe('The network has no route to the outside') }),
).describe(
  'Private networks, on which containers reach each other by the names of their services. The application then runs on one agent',
);
export type ApplicationNetworks = z.output<typeof applicationNetworks>;

const hostPort = z.strictObject({
  containerPort: portNumber,
  port: portNumber.optional().describe('Default: Docker chooses one at each start'),
  address: z
    .union([z.ipv4(), z.ipv6()], 'expected an IP address')
    .optional()
    .describe("Default: the agent's `--proxy-host`"),
  protocol: portProtocol.optional().describe('Default: `tcp`'),
});
export type HostPort = z.output<typeof hostPort>;

export const privateNetworkFields = {
  networks: buildNetworkMap(
    z.strictObject({
      aliases: z.array(name).max(ALIASES_MAX).optional().describe('More names on this network'),
      internal: internal.describe("In a file, this is set under the application's `networks`"),
    }),
  ).describe(
    "The application's private networks that the service joins. With `{}` it joins none, but runs on the application's agent",
  ),
  hostPorts: z
    .array(hostPort)
    .max(HOST_PORTS_MAX)
    .optional()
    .describe(
      "With `networks`: ports that Docker binds on the application's host, without the proxy, for UDP or for one address",
    ),
};
export type PrivateNetworkSettings = z.output<z.ZodObject<typeof privateNetworkFields>>;

/** How one task joins its networks. It is sealed, so that no user can write one. */
export interface NetworkAttachment {
  /** Never empty. The internal ones come last. */
  readonly networks: readonly AttachedNetwork[];
  /**
   * Selects an instance's fixed address in each network, from 0. A one-off command of the service
   * has none, and Docker assigns it another address.
   */
  readonly addressIndex?: number | undefined;
  /** The n of each `$PORTn` that is bound on the host. */
  readonly boundPortIndexes: readonly number[];
  readonly hostPorts: readonly HostPort[];
}

export interface AttachedNetwork {
  /** Identifies the network in the cluster. */
  readonly key: string;
  /** `<application>-<network>`, for people. */
  readonly label: string;
  readonly isInternal: boolean;
  readonly aliases: readonly string[];
}

export function joinsNetworks({ networks = {} }: PrivateNetworkSettings): boolean {
  return Object.keys(networks).length > 0;
}

interface NetworkedSpec extends PrivateNetworkSettings, ContainerRequest {
  readonly application?: string | undefined;
  readonly listen?: number | undefined;
  readonly traefik?: object | undefined;
  readonly ports?: readonly { listen?: number; containerPort?: number }[] | undefined;
}

export function* findNetworkErrors(spec: NetworkedSpec) {
  const { networks, container = {}, ports = [], hostPorts = [] } = spec;
  const at = (message: string, ...path: (string | number)[]) => ({ path, message });
  if (networks && spec.application === undefined)
    yield at('only in an application: give the file a name and services', 'networks');
  if (!joinsNetworks(spec)) {
    if (hostPorts.length > 0) yield at('only on a private network: add networks', 'hostPorts');
    return;
  }
  if (spec.image === undefined) yield at('only a service with an image can join', 'networks');
  if (container.network) yield at('give it or networks, not both', 'container', 'network');
  if (container.publish?.length)
    yield at('on a private network, use ports or hostPorts', 'container', 'publish');
  for (const [index, { key }] of (container.parameters ?? []).entries())
    if (key === 'ip' || key === 'net-alias' || key === 'network-alias')
      yield at('networks sets addresses and aliases: remove it', 'container', 'parameters', index);
  const isForwarded = spec.listen || spec.traefik || ports.some(({ listen }) => listen);
  if ((isForwarded || ports.length > 0) && ports[0]?.containerPort === undefined)
    yield at('on a private network, each port needs an entry with a containerPort', 'ports');
  if ((isForwarded || hostPorts.length > 0) && isOnlyInternal(spec))
    yield at('an internal network publishes no port: also join another network', 'networks');
  for (const [index, { port, protocol }] of hostPorts.entries())
    if (port && protocol !== 'udp' && ports.some(({ listen }) => listen === port))
      yield at(`the proxy listens on ${port} too: change one`, 'hostPorts', index, 'port');
}

/** Yields the settings that would need a second agent, or one address or port twice. */
export function* findNetworkOverlaps(
  { networks, hostPorts = [] }: PrivateNetworkSettings,
  update: Readonly<Record<'maxSurge' | 'canary', number>>,
  count: number | 'per-agent' = 1,
) {
  if (networks === undefined) return;
  const stopsFirst = 'with networks, an instance stops before its successor takes its address';
  for (const field of ['maxSurge', 'canary'] as const)
    if (update[field] > 0) yield { path: ['update', field], message: `${stopsFirst}: use 0` };
  const path = ['count'];
  if (count === 'per-agent')
    yield { path, message: 'an application with networks runs on one agent: use a number' };
  else if (count > 1 && hostPorts.some(({ port }) => port))
    yield { path, message: 'only one instance can bind a port of hostPorts: use 1, or listen' };
}

/** A container may leave some of them closed, such as a debugger's, so none shows that it is ready. */
export function publishesSeveralPorts({
  networks,
  ports = [],
  hostPorts = [],
}: NetworkedSpec): boolean {
  return (
    networks !== undefined && ports.filter(({ listen }) => listen).length + hostPorts.length > 1
  );
}

export function isOnlyInternal(settings: PrivateNetworkSettings): boolean {
  return joinsNetworks(settings) && Object.values(settings.networks!).every((one) => one.internal);
}
