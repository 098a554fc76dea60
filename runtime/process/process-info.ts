/**
 * Process information and metrics, as reported by ZooKeeper's `envi`, `conf` and `mntr` commands
 * and by the Prometheus endpoints.
 */
import { readdirSync, readFileSync } from 'node:fs';
import { arch, homedir, hostname, release, tmpdir, type, userInfo } from 'node:os';
import type { ProcessInfo } from '../../actors/coord/api/zookeeper/stats/server-info.ts';
import type { SingleMetric } from '../../actors/shared/prometheus.ts';
import { installedAt, version } from './version.ts';

/**
 * Clients parse the leading numbers as the ZooKeeper version, and use only the features of that
 * version.
 */
const ZOOKEEPER_VERSION = '3.9.3';

export function readProcessInfo(dataDirectory: string, initialConfiguration: string): ProcessInfo {
  return {
    version: `${ZOOKEEPER_VERSION}-mesozoo-${version}`,
    // ZooKeeper's format: 2024-12-29 17:54 UTC.
    builtOn: `${installedAt.toISOString().slice(0, 16).replace('T', ' ')} UTC`,
    dataDirectory,
    initialConfiguration,
    environment: [
      ['host.name', hostname()],
      ['os.name', type()],
      ['os.arch', arch()],
      ['os.version', release()],
      ['user.name', userInfo().username],
      ['user.home', homedir()],
      ['user.dir', process.cwd()],
      // Scripts expect this key, so use it to name the actual runtime.
      ['java.version', `none, Node.js ${process.versions.node}`],
      ['java.io.tmpdir', tmpdir()],
    ],
    openFiles: () => readdirSync('/proc/self/fd').length,
    openFilesMax: openFilesMax(),
    series: collectProcessMetrics,
  };
}

/** Uses the metric names of the official Prometheus clients. */
export function collectProcessMetrics(): readonly SingleMetric[] {
  const { user, system } = process.cpuUsage();
  return [
    { name: 'process_cpu_seconds_total', value: (user + system) / 1e6, kind: 'counter' },
    { name: 'process_resident_memory_bytes', value: process.memoryUsage.rss(), kind: 'gauge' },
    { name: 'process_start_time_seconds', value: START_TIME_SECONDS, kind: 'gauge' },
  ];
}

const START_TIME_SECONDS = Math.round(Date.now() / 1000 - process.uptime());

/** Returns 0 if there is no limit. */
export function openFilesMax(): number {
  const limits = readFileSync('/proc/self/limits', 'utf8');
  return Number(/^Max open files\s+(\d+)/m.exec(limits)?.[1] ?? 0);
}
