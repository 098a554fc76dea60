/** Checks that running children have their ports, or that a stopped cluster could get them. */
import { existsSync, readdirSync, readFileSync, statSync } from 'node:fs';
import { findOrphans } from '../children/orphans.ts';
import { ports } from '../cluster/cluster.ts';
import { type ChildRecord, type DataDirectory, listNumbers } from '../config/data-directory.ts';
import { getHttpPort } from '../config/http-ports.ts';
import { getMemberPorts, LOOPBACK } from '../config/member-ports.ts';
import { probePort } from '../config/port-probe.ts';
import { readSettings } from '../config/settings.ts';
import { isAgentOnly, readEnrollment } from '../hosts/model/enrollment.ts';
import { getHostPorts } from '../hosts/model/ports.ts';
import { error, ok, type Verdicts } from './finding.ts';

const REMEDY =
  'stop the program that uses it, or shift all ports with "mesozoo up --port-offset 100"';
const TCP_LISTEN = '0A';

export async function* checkPorts(
  data: DataDirectory,
  portOffset: number | undefined,
  hasExternalNats = false,
): Verdicts {
  const children = findOrphans(data.readProcesses());
  // Suspects are checked twice, because the kernel's table can skip a row while it changes.
  const problems = children
    .filter((child) => findUnboundPorts(child).length > 0)
    .flatMap(findUnboundPorts);
  const needed = children.length > 0 ? [] : listNeededPorts(data, portOffset, hasExternalNats);
  for (const port of needed) {
    const code = await probePort(port, LOOPBACK);
    if (code !== undefined) problems.push(`port ${port} is not available (${code})`);
  }
  if (problems.length > 0) yield* problems.map((problem) => error(`${problem}: ${REMEDY}`));
  else yield ok(children.length > 0 ? 'all processes listen' : `${needed.join(', ')} are free`);
}

/** A server keeps running without an HTTP port that another program has. */
function findUnboundPorts({ name, pid }: ChildRecord): string[] {
  const inodes = new Set(
    readdirSync(`/proc/${pid}/fd`).map(
      (descriptor) => statSync(`/proc/${pid}/fd/${descriptor}`, { throwIfNoEntry: false })?.ino,
    ),
  );
  const bound = [`/proc/${pid}/net/tcp`, `/proc/${pid}/net/tcp6`]
    .filter(existsSync)
    .flatMap((table) => readFileSync(table, 'utf8').split('\n'))
    .map((row) => row.trim().split(/ +/))
    .filter((columns) => columns[3] === TCP_LISTEN && inodes.has(Number(columns[9])))
    .map(([, address]) => Number.parseInt(address!.slice(-4), 16));
  const command = readFileSync(`/proc/${pid}/cmdline`, 'utf8').replaceAll('\0', ' ');
  return [...command.matchAll(/ --(?:zookeeper-(?:\w+-)?)?port (\d+)/g)]
    .filter(([, port]) => !bound.includes(Number(port)))
    .map(([, port]) => `${name} does not listen on port ${port}`);
}

/** Assumes the processes that ran here before, or else the defaults, and no zoo.cfg. */
function listNeededPorts(
  data: DataDirectory,
  requestedOffset: number | undefined,
  hasExternalNats: boolean,
): number[] {
  const enrollment = readEnrollment(data);
  const { portOffset, nats } = readSettings(data);
  const offset = Number(requestedOffset ?? portOffset ?? enrollment?.portOffset ?? 0);
  const names = data.exists() ? readdirSync(data.path) : ['master-1', 'master-2', 'agent-1'];
  const httpPorts = names.flatMap((name) => {
    const [, kind, number] = /^(master|agent)-(\d+)$/.exec(name) ?? [];
    return kind ? [getHttpPort(kind as 'master' | 'agent', Number(number), offset)] : [];
  });
  if (isAgentOnly(enrollment)) return httpPorts;
  const coords = data.exists() ? data.readCoords().present : listNumbers(3);
  return [
    ...(hasExternalNats || nats ? [] : [ports.nats + offset]),
    ...httpPorts,
    ...coords.flatMap((coord) => Object.values(getMemberPorts(coord, offset))).filter(Boolean),
    ...(enrollment === undefined ? [] : Object.values(getHostPorts(enrollment))),
  ].sort((one, other) => one - other);
}
