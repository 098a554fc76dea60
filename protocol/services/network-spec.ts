/** The fields of a service that say how it is reached: its ports, and its router in Traefik. */

import { z } from 'zod';
import { findPortKind, type PortKind, portKinds } from '../tasks/spec/check-kinds.ts';
import { portNumber } from '../tasks/spec/container-info.ts';
import type { TaskRequest } from '../tasks/task-request.ts';
import { SERVICE_DOMAIN } from './catalog.ts';
import {
  type PortSettings,
  portNamePattern,
  proxyProtocols,
  SERVICE_PORTS_MAX,
  type ServicePort,
} from './ports.ts';
import { domainNames } from './spec/domains.ts';
import {
  findNetworkErrors,
  joinsNetworks,
  PRIVATE_NETWORK,
  privateNetworkFields,
} from './spec/networks.ts';

const portName = z
  .string()
  .regex(
    portNamePattern,
    'a port name: at most 32 lower-case letters, digits and inner "-", starting with a letter',
  );

const namedPort = z.strictObject({
  name: portName.describe('The SRV record of the port is `_<name>._tcp.<service>.service.mesozoo`'),
  listen: portNumber.optional().describe("The port on which every agent's proxy forwards to it"),
  protocol: z
    .enum(proxyProtocols)
    .optional()
    .describe(
      'Default: `http` with `domains` or if the readiness check is plain HTTP on this port, otherwise `tcp`',
    ),
  domains: domainNames.describe(
    'The ingress serves the port over HTTPS under these names; needs `listen`',
  ),
  containerPort: portNumber
    .optional()
    .describe('With `image`: the fixed port inside the container, on a bridge network'),
});

const traefikName = z.string().min(1).max(128);
const traefikNames = z.array(traefikName).max(16).optional();
const domain = z.string().regex(/^[\w.*:-]{1,253}$/, 'a domain name');
const tls = z.strictObject({
  certResolver: traefikName.optional(),
  domains: z
    .array(z.strictObject({ main: domain, sans: z.array(domain).max(100).optional() }))
    .max(16)
    .optional(),
  options: traefikName.optional(),
});
const cookie = z.strictObject({
  name: traefikName.optional(),
  secure: z.boolean().optional(),
  httpOnly: z.boolean().optional(),
  sameSite: z.enum(['none', 'lax', 'strict']).optional(),
  maxAge: z.int32().optional(),
});
const traefik = z.strictObject({
  rule: z
    .string()
    .min(1)
    .max(1024)
    .optional()
    .describe('Default: Host(`<name>.service.mesozoo`). Another rule needs the permission `route`'),
  entryPoints: traefikNames,
  middlewares: traefikNames,
  priority: z
    .int32()
    .min(1)
    .optional()
    .describe('Default: the length of the rule. Needs the permission `route`'),
  tls: tls.optional().describe('Traefik terminates TLS; `{}` uses the certificates that it has'),
  port: portName.optional().describe('The named port that Traefik forwards to; default: $PORT0'),
  scheme: z
    .enum(['http', 'https', 'h2c'])
    .optional()
    .describe('How Traefik talks to the instances: `h2c` for gRPC without TLS; default: `http`'),
  serversTransport: traefikName
    .optional()
    .describe("A transport of another provider, for example with the instances' authority"),
  sticky: z
    .strictObject({ cookie })
    .optional()
    .describe('Keeps each client on one instance, by a cookie: `{cookie: {}}`'),
});
export type TraefikRouter = z.output<typeof traefik>;

export const networkFields = {
  ...privateNetworkFields,
  listen: portNumber
    .optional()
    .describe("The port on which every agent's proxy forwards to $PORT0 of the ready instances"),
  protocol: z
    .enum(proxyProtocols)
    .optional()
    .describe(
      'Whether the proxy balances connections or requests; default: `http` with `domains` or if the readiness check is plain HTTP on $PORT0, otherwise `tcp`',
    ),
  domains: domainNames.describe(
    'The ingress serves $PORT0 over HTTPS under these names; needs `listen`',
  ),
  ports: z
    .array(namedPort)
    .min(1)
    .max(SERVICE_PORTS_MAX)
    .optional()
    .describe(
      'Named ports, instead of `resources.ports`, `listen` and `protocol`. The first is $PORT0, the second $PORT1, …',
    ),
  traefik: traefik.optional().describe("Publishes a router for Traefik's ZooKeeper provider"),
};
type NetworkSpec = z.output<z.ZodObject<typeof networkFields>>;
type Probe = Pick<NonNullable<TaskRequest['readinessCheck']>, PortKind>;
type Checks = Partial<Record<'healthCheck' | 'readinessCheck', Probe>>;
type PortRequest = Pick<TaskRequest, 'resources' | 'container'>;

/** Returns the fields of the task that named ports and private networks change. */
export function requestPorts(spec: NetworkSpec & PortRequest): Partial<PortRequest> {
  const { ports, resources } = spec;
  const isPrivate = joinsNetworks(spec);
  const container = isPrivate ? { ...spec.container, network: PRIVATE_NETWORK } : spec.container;
  if (ports === undefined) return isPrivate ? { container } : {};
  const publish = ports.flatMap(({ containerPort: port }) => (port ? { port } : []));
  return {
    resources: { ...resources, ports: Math.max(resources.ports, ports.length) },
    ...(publish.length > 0 && { container: { ...container, publish } }),
  };
}

/** Replaces the name of the checked port by `PORTn`. */
export function resolveCheckPort<Check extends Probe | undefined>(
  { ports = [] }: NetworkSpec,
  check: Check,
): Check {
  const kind = findPortKind(check);
  if (kind === undefined) return check;
  const index = ports.findIndex(({ name }) => name === check?.[kind]?.port);
  return index < 0 ? check : { ...check, [kind]: { ...check![kind], port: `PORT${index}` } };
}

/** Returns the default of `traefik.rule`. */
export function getDefaultRule(service: string): string {
  return `Host(\`${service}.${SERVICE_DOMAIN}\`)`;
}

/** Applies the default of each port's protocol. */
export function toPortSettings(spec: NetworkSpec, { http }: Probe = {}): PortSettings {
  const getDefault = (index: number, domains: unknown) =>
    domains || (http?.port === `PORT${index}` && http.scheme !== 'https') ? 'http' : 'tcp';
  const ports = spec.ports?.map(({ name, listen, protocol, domains }, index): ServicePort => {
    return { name, index, listen, protocol: protocol ?? getDefault(index, domains), domains };
  });
  const { listen, protocol = getDefault(0, spec.domains) } = ports?.[0] ?? spec;
  return { listen, protocol, ports, domains: spec.domains };
}

/** Returns the index of the first port that receives requests, if one does. */
export function findServedPort({ listen, ports = [], traefik }: NetworkSpec): number | undefined {
  if (listen !== undefined || (traefik && traefik.port === undefined)) return 0;
  const index = ports.findIndex((port) => port.listen !== undefined || port.name === traefik?.port);
  return index < 0 ? undefined : index;
}

export function* findPortConflicts(
  spec: NetworkSpec & Checks & Pick<TaskRequest, 'image' | 'container'>,
) {
  const { ports = [], image, container } = spec;
  const at = (message: string, ...path: (string | number)[]) => ({ path, message });
  for (const field of ['listen', 'protocol', 'domains'] as const)
    if (ports.length > 0 && spec[field] !== undefined)
      yield at('each of the named ports has its own: move it into an entry of ports', field);
  const checkName = (name: string | number | undefined, ...path: string[]) =>
    typeof name !== 'string' || name.startsWith('PORT') || ports.some((port) => port.name === name)
      ? []
      : [at(`there is no port named ${name}: add it to ports`, ...path)];
  yield* checkName(spec.traefik?.port, 'traefik', 'port');
  for (const field of ['healthCheck', 'readinessCheck'] as const)
    for (const kind of portKinds) yield* checkName(spec[field]?.[kind]?.port, field, kind, 'port');
  yield* findNetworkErrors(spec);
  yield* findDomainErrors(spec);
  const isMapped = ports.some(({ containerPort }) => containerPort !== undefined);
  for (const [index, port] of ports.entries()) {
    for (const field of ['name', 'listen'] as const)
      if (port[field] && ports.slice(0, index).some((other) => other[field] === port[field]))
        yield at(`two ports have the ${field} ${port[field]}: change one`, 'ports', index, field);
    const path = ['ports', index, 'containerPort'];
    if (port.containerPort === undefined) {
      if (isMapped)
        yield at('it would be unreachable: give every port a containerPort', 'ports', index);
    } else if (image === undefined) yield at('only with an image', ...path);
    else if (container?.publish?.length)
      yield at('give it or container.publish, not both', ...path);
    else if (container?.network === 'host' || container?.network === 'none')
      yield at(`the network ${container.network} has no ports to map: use bridge`, ...path);
  }
}

function* findDomainErrors(spec: NetworkSpec) {
  const seen = new Set<string>();
  for (const [index, { listen, protocol, domains = [] }] of (spec.ports ?? [spec]).entries())
    for (const domain of domains) {
      const path = spec.ports ? ['ports', index, 'domains'] : ['domains'];
      if (listen === undefined)
        yield { path, message: 'the ingress forwards to the proxy: give the port a listen' };
      if (protocol === 'tcp')
        yield { path, message: 'the ingress forwards HTTP requests: use protocol: http' };
      if (seen.has(domain)) yield { path, message: `${domain} is listed twice: remove one` };
      seen.add(domain);
    }
}
