/** `conf` and `envi`: the coord's configuration and environment. */

import type { ServerReport } from '../stats/report.ts';
import { fullVersion } from './monitor.ts';

/** Keys and order as in ZooKeeper. -1 means not set. */
export function configurationPairs(report: ServerReport): [key: string, value: number | string][] {
  const { configuration: settings } = report;
  return [
    ['clientPort', settings.clientPort],
    ['secureClientPort', settings.secureClientPort ?? -1],
    ['dataDir', report.dataDirectory],
    ['dataDirSize', report.dataBytes],
    ['dataLogDir', report.dataDirectory],
    ['dataLogSize', report.logBytes],
    ['tickTime', settings.tickTimeMs],
    ['maxClientCnxns', settings.maxClientConnections],
    ['minSessionTimeout', settings.sessionTimeoutMinMs],
    ['maxSessionTimeout', settings.sessionTimeoutMaxMs],
    ['clientPortListenBacklog', settings.clientPortListenBacklog ?? -1],
    ['serverId', report.serverId],
  ];
}

export function configurationLines(report: ServerReport): string {
  const pairs = configurationPairs(report).map(([key, value]) => `${key}=${value}\n`);
  const members = report.members.map((member) => `${memberLine(member.id, memberText(member))}\n`);
  const isStandalone = report.mode === 'standalone';
  return [...pairs, ...(isStandalone ? [] : ['membership: \n', ...members])].join('');
}

const memberLine = (id: number, text: string) => `server.${id}=${text}`;

/** Coords talk to each other over NATS and have no quorum ports, so the client port is shown. */
export function memberText(member: ServerReport['members'][number]): string {
  return `${member.address}:${member.clientPort}:${member.role}`;
}

export function environmentPairs(report: ServerReport): (readonly [string, string])[] {
  return [['zookeeper.version', fullVersion(report)], ...report.environment];
}

export function environmentLines(report: ServerReport): string {
  const pairs = environmentPairs(report).map(([name, value]) => `${name}=${value}\n`);
  return `Environment:\n${pairs.join('')}`;
}
