/** The ports on which each local coord serves ZooKeeper clients, admin commands and metrics. */
import { MesozooError } from '#protocol/core/errors.ts';
import { probePort } from './port-probe.ts';
import type { ZooCfgFile } from './zoo-cfg-file.ts';

export interface MemberPorts {
  readonly client: number;
  readonly secure: number | undefined;
  /** Serves the admin commands and metrics. */
  readonly admin: number | undefined;
  /** A dedicated metrics port. */
  readonly metrics: number | undefined;
}

/** The listen address for each kind of port, shared by all local members. */
export type MemberHosts = Readonly<Record<keyof MemberPorts, string>>;

export const LOOPBACK = '127.0.0.1';
export const loopback: MemberHosts = {
  client: LOOPBACK,
  secure: LOOPBACK,
  admin: LOOPBACK,
  metrics: LOOPBACK,
};

/** The ports of member 1 without a zoo.cfg. */
export const firstPorts: MemberPorts = {
  client: 2181,
  secure: undefined,
  admin: 8181,
  metrics: undefined,
};

const kinds = [
  ['client', 'clientPort'],
  ['secure', 'secureClientPort'],
  ['admin', 'admin.serverPort'],
  ['metrics', 'metricsProvider.httpPort'],
] as const;

/** Members on one host get consecutive ports, unless a `server.N` line sets the client port. */
export function getMemberPorts(
  member: number,
  portOffset: number,
  file?: Pick<ZooCfgFile, 'ports' | 'clientPorts'>,
): MemberPorts {
  const first = file?.ports ?? firstPorts;
  const shift = (port: number | undefined) =>
    port === undefined ? undefined : port + member - 1 + portOffset;
  const configured = file?.clientPorts.get(member);
  return {
    client:
      configured === undefined ? first.client + member - 1 + portOffset : configured + portOffset,
    secure: shift(first.secure),
    admin: shift(first.admin),
    metrics: shift(first.metrics),
  };
}

/** Throws BAD_ARGUMENT if a port is assigned twice. */
export function checkPorts(members: readonly (readonly [member: number, MemberPorts])[]): void {
  const taken = new Map<number, string>();
  for (const [member, ports] of members)
    for (const [kind, key] of kinds) {
      const port = ports[kind];
      if (port === undefined) continue;
      const name = `${key} of coord-${member}`;
      const other = taken.get(port);
      if (other !== undefined)
        throw new MesozooError(
          'BAD_ARGUMENT',
          `zoo.cfg: port ${port} would be both ${other} and ${name}: ` +
            'members on one host use consecutive ports, so choose ports that are further apart',
        );
      taken.set(port, name);
    }
}

/**
 * Throws PORT_TAKEN if a client port is unavailable, since clients would then reach another program
 * or nothing. HTTP ports are not checked: a member runs without one that is taken.
 */
export async function assertClientPortsFree(
  members: readonly MemberPorts[],
  hosts: MemberHosts,
): Promise<void> {
  for (const ports of members)
    for (const [kind, key] of [kinds[0], kinds[1]]) {
      const port = ports[kind];
      const errorCode = port === undefined ? undefined : await probePort(port, hosts[kind]);
      if (errorCode === undefined) continue;
      const remedy =
        errorCode === 'EADDRNOTAVAIL'
          ? `set another ${key}Address`
          : `stop the process that uses it, set another ${key} with --zoo-cfg, or shift all ports with --port-offset 100`;
      throw new MesozooError(
        'PORT_TAKEN',
        `cannot listen for ZooKeeper clients on ${hosts[kind]}:${port} (${errorCode}): ${remedy}`,
      );
    }
}

/** Builds the port options of a coord's command line. */
export function buildPortArguments({
  client,
  secure,
  admin,
  metrics,
}: MemberPorts): readonly string[] {
  const argument = (name: string, port: number | undefined) =>
    port === undefined ? [] : [`--zookeeper-${name}`, String(port)];
  return [
    ...argument('port', client),
    ...argument('secure-port', secure),
    ...argument('admin-port', admin),
    ...argument('metrics-port', metrics),
  ];
}

/** Formats the addresses for the startup summary. A wildcard address is shown as loopback. */
export function formatAddressLines(
  members: readonly MemberPorts[],
  hosts: MemberHosts,
): readonly string[] {
  const list = (kind: keyof MemberPorts) =>
    members.flatMap(({ [kind]: port }) => (port === undefined ? [] : [port]));
  const host = (kind: keyof MemberPorts) => {
    const configured = hosts[kind];
    if (configured === '0.0.0.0' || configured === '::') return LOOPBACK;
    return configured.includes(':') ? `[${configured}]` : configured;
  };
  const line = (label: string, kind: keyof MemberPorts) => {
    const addresses = list(kind).map((port) => `${host(kind)}:${port}`);
    return addresses.length === 0 ? [] : [`${label}: ${addresses.join(',')}`];
  };
  const urlLine = (label: string, kind: 'admin' | 'metrics', path: string) => {
    const [first, ...others] = list(kind);
    const otherPorts = others.length === 0 ? '' : ` (and ${others.join(', ')})`;
    return first === undefined
      ? []
      : [`${label}: http://${host(kind)}:${first}${path}${otherPorts}`];
  };
  return [
    ...line('ZooKeeper clients', 'client'),
    ...line('ZooKeeper clients with TLS', 'secure'),
    ...urlLine('ZooKeeper admin commands', 'admin', '/commands'),
    ...urlLine('Prometheus metrics', 'metrics', '/metrics'),
  ];
}
