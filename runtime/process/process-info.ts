/**
 * Process information and metrics, as reported by ZooKeeper's `envi`, `conf` and `mntr` commands
 * and by the Prometheus endpoints.
 */
import { readdirSync, readFileSync, statfsSync } from 'node:fs';
import { arch, hostname, release, tmpdir, type } from 'node:os';
import type { ProcessInfo } from '#actors/coord/api/zookeeper/stats/server-info.ts';
import { createGauge, type SingleMetric } from '#actors/shared/prometheus.ts';
import { getCurrentAccount, getHomeDirectory } from '../auth/current-account.ts';
import { countDroppedLines } from '../basics/log-writer.ts';
import type { ProcessKind } from './config.ts';
import { installedAt, version } from './version.ts';

/**
 * Clients parse the leading numbers as the ZooKeeper version, and use only the features of that
 * version.
 */
const ZOOKEEPER_VERSION = '3.9.3';

export function readProcessInfo(
  dataDirectory: string,
  initialConfiguration: string,
  series: ProcessInfo['series'],
): ProcessInfo {
  return {
    // ZooKeeper's own versions have no plus sign, so parsers of `srvr` may not expect one.
    version: `${ZOOKEEPER_VERSION}-mesozoo-${version.replace('+', '-')}`,
    // ZooKeeper's format: 2024-12-29 17:54 UTC.
    builtOn: `${installedAt.toISOString().slice(0, 16).replace('T', ' ')} UTC`,
    dataDirectory,
    initialConfiguration,
    environment: [
      ['host.name', hostname()],
      ['os.name', type()],
      ['os.arch', arch()],
      ['os.version', release()],
      ['user.name', getCurrentAccount()],
      ['user.home', getHomeDirectory()],
      ['user.dir', process.cwd()],
      // Scripts expect this key, so use it to name the actual runtime.
      ['java.version', `none, Node.js ${process.versions.node}`],
      ['java.io.tmpdir', tmpdir()],
    ],
    openFiles: () => readdirSync('/proc/self/fd').length,
    openFilesMax: openFilesMax(),
    series,
  };
}

/** The expiry of each certificate in Unix milliseconds, by its use; undefined where TLS is off. */
type CertificateExpiries = Readonly<Record<string, number | undefined>>;

/** The `process_` names are those of the official Prometheus clients. */
export function collectProcessMetrics(
  kind: ProcessKind,
  dataDirectory: string | undefined,
  certificates: CertificateExpiries,
): readonly SingleMetric[] {
  const { user, system } = process.cpuUsage();
  return [
    { name: 'process_cpu_seconds_total', value: (user + system) / 1e6, kind: 'counter' },
    { name: 'process_resident_memory_bytes', value: process.memoryUsage.rss(), kind: 'gauge' },
    { name: 'process_start_time_seconds', value: START_TIME_SECONDS, kind: 'gauge' },
    {
      name: 'mesozoo_log_lines_dropped_total',
      value: countDroppedLines(),
      kind: 'counter',
      help: 'Log lines that could not be written',
    },
    { ...createGauge('mesozoo_build_info', 1, 'Always 1'), labels: { kind, version } },
    ...(dataDirectory === undefined ? [] : collectDiskMetrics(dataDirectory)),
    ...collectCertificateMetrics(certificates),
  ];
}

function collectDiskMetrics(directory: string): SingleMetric[] {
  try {
    const { bsize, blocks, bavail } = statfsSync(directory);
    return [
      createGauge('mesozoo_disk_size_bytes', blocks * bsize, "Size of the data's file system"),
      createGauge('mesozoo_disk_available_bytes', bavail * bsize, 'Space left for the data'),
    ];
  } catch {
    // A scrape must not crash a process whose directory has failed.
    return [];
  }
}

function collectCertificateMetrics(certificates: CertificateExpiries): SingleMetric[] {
  const name = 'mesozoo_certificate_expiry_timestamp_seconds';
  const help = 'When the first of the certificates in use expires';
  return Object.entries(certificates)
    .flatMap(([use, atMs]) =>
      atMs === undefined ? [] : { ...createGauge(name, atMs / 1000, help), labels: { use } },
    )
    .sort((a, b) => a.value - b.value)
    .slice(0, 1);
}

const START_TIME_SECONDS = Math.round(Date.now() / 1000 - process.uptime());

/** Returns 0 if there is no limit. */
export function openFilesMax(): number {
  const limits = readFileSync('/proc/self/limits', 'utf8');
  return Number(/^Max open files\s+(\d+)/m.exec(limits)?.[1] ?? 0);
}
