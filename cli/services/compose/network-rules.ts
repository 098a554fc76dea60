/** The keys of a Compose service that say how it is reached. */
import { z } from 'zod';
import { PRIVILEGED_PORT_MAX, SERVICE_PORTS_MAX } from '#protocol/services/ports.ts';
import {
  allowKeys,
  allowValues,
  defineRule,
  type Fragment,
  getWrittenName,
  type RuleContext,
  refuseWith,
  texts,
  toServiceName,
} from './rule.ts';

const port = allowKeys({
  target: z.int(),
  published: z.coerce
    .string()
    .regex(/^\d*$/, 'not supported: give one port of the host, or none')
    .transform(Number),
  host_ip: z.string(),
  protocol: allowValues('tcp', 'udp'),
  // These have no effect under Compose either.
  mode: z.string(),
  name: z.string(),
  app_protocol: z.string(),
});

const attachment = allowKeys({
  aliases: texts,
  ipv4_address: refuseWith("use the service's name; its address does not change"),
});

export const networkRules = {
  networks: defineRule(z.record(z.string(), attachment), (networks, context) =>
    Object.entries(networks).map(([network, written]) => {
      const aliases = new Set([...listNames(context), ...(written.aliases ?? [])]);
      // Docker also resolves SERVICE.NETWORK, but knows the network by another name.
      const domain = getWrittenName(context.project, 'networks', network);
      const { container_name: container = context.name } = context.service;
      if (domain) aliases.add(`${context.name}.${domain}`).add(`${container}.${domain}`);
      aliases.delete(toServiceName(context.project, context.name));
      return { networks: { [network]: aliases.size === 0 ? {} : { aliases: [...aliases] } } };
    }),
  ),
  network_mode: defineRule(allowValues('host', 'none', 'bridge'), (network) => ({
    container: { network },
  })),
  ports: defineRule(z.array(port), translatePorts),
  // All ports are open within a network.
  expose: defineRule(z.unknown(), () => []),
  // See `listNames`. Compose has added the links to `depends_on`.
  container_name: defineRule(z.string(), () => []),
  links: defineRule(texts, () => []),
};

/** Returns the names by which Compose lets other containers reach the service. */
function listNames({ project, name, service }: RuleContext): string[] {
  const linked = Object.values(project.services)
    .flatMap(({ links = [] }) => links.map((link) => link.split(':')))
    .flatMap(([target, alias = name]) => (target === name ? alias : []));
  return [name, service.container_name ?? name, ...linked];
}

function translatePorts(
  ports: z.output<typeof port>[],
  { name, service, note, refuse }: RuleContext,
): Fragment[] {
  const mode = service.network_mode;
  if (mode === 'host' || mode === 'none') {
    note(`ports have no effect with the network_mode ${mode}, as under Compose`, name);
    return [];
  }
  const needsProxy = mode === 'bridge' || (service.scale ?? service.deploy?.replicas ?? 1) > 1;
  // Unlike Docker, the proxy of a cluster without root cannot bind a privileged port.
  const proxied = ports
    .filter(({ protocol, host_ip }) => protocol !== 'udp' && !host_ip)
    .filter(({ published = 0 }) => published > (needsProxy ? 0 : PRIVILEGED_PORT_MAX))
    .slice(0, SERVICE_PORTS_MAX);
  return ports.map((one, index) => {
    if (mode === 'bridge' && !proxied.includes(one))
      return refuse('not supported with network_mode: bridge: remove network_mode', index);
    const { target, published, host_ip: address, protocol } = one;
    return proxied.includes(one)
      ? { ports: [{ name: `port-${published}`, containerPort: target, listen: published }] }
      : {
          hostPorts: [{ containerPort: target!, port: published || undefined, address, protocol }],
        };
  });
}
