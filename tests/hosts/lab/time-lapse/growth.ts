/** Measures what the cluster holds, and finds what still grows. */
import type { AuditEntry } from '#protocol/auth/user-api.ts';
import { treePaths } from '#protocol/znodes/paths.ts';
import { DATA, type LabHost } from '../host.ts';
import { type AgingCluster, LIVE_MEMORY } from './cluster.ts';

/** Values by the name of their series, which ends in the unit. */
export type Sample = Record<string, number>;

/**
 * By how much a series may rise from the first to the last third of a year. Those are 240 days
 * apart, so one leaked file a day, or one znode for each user, exceeds it.
 */
const TOLERANCES: Readonly<Record<string, number>> = {
  // Bounded tables still fill under this small load: the audit log, and the tail of a coord's log.
  'live MiB': 2,
  znodes: 20,
  'tree KiB': 32,
  'disk KiB': 1024,
  files: 120,
};

/**
 * These have a fixed size, which the drill's small load may not reach in three years. Logs are
 * rotated, an agent's journal is compacted at 4 MiB, and a server packs the installation when it
 * first invites a host. So they are checked against that size, in KiB for one file or directory.
 */
const BOUNDED_KIB_MAX = {
  'logs/*': 9 * 1024,
  'coord-*/state': 200 * 1024,
  'proxy/proxy.log*': 9 * 1024,
  'agent-*/state': 6 * 1024,
  install: 100 * 1024,
};

const AUDIT_PAGE_ENTRIES = 16;

export async function takeSample(cluster: AgingCluster): Promise<Sample> {
  const monitor = JSON.parse(await cluster.head.runOk('curl -sS 127.0.0.1:8181/commands/monitor'));
  const history = await measureHistoryInTree(cluster);
  const sample: Sample = {
    znodes: monitor.znode_count - history.znodes,
    'tree KiB': Math.round((monitor.approximate_data_size - history.bytes) / 1024),
  };
  // Tasks go to any host, so only the hosts' sum is steady.
  for (const host of cluster.servers)
    for (const [name, value] of await measureHost(host)) sample[name] = (sample[name] ?? 0) + value;
  return sample;
}

/**
 * Two parts of the cluster's history are in the tree, and reach their bounds only after the drill:
 * the daily totals of `mesozoo usage`, and the audit log. Only the system may read the latter's
 * znodes, so we compute them from its entries.
 */
async function measureHistoryInTree(cluster: AgingCluster) {
  const { children } = await cluster.call('znode.children', { path: treePaths.history });
  let bytes = 0;
  for (const path of children.map((name) => `${treePaths.history}/${name}`))
    bytes += path.length + (await cluster.call('znode.exists', { path })).stat!.dataLength;
  const entries: AuditEntry[] = [];
  for (let more = true; more;) {
    const page = await cluster.call('user.audit', { before: entries.at(-1)?.id });
    entries.push(...page.entries);
    more = page.more;
  }
  return {
    znodes: children.length + Math.ceil(entries.length / AUDIT_PAGE_ENTRIES),
    bytes: bytes + JSON.stringify(entries).length,
  };
}

async function measureHost(host: LabHost): Promise<[string, number][]> {
  const excluded = [...Object.keys(BOUNDED_KIB_MAX), 'history.sqlite*'];
  const du = `du -s ${excluded.map((pattern) => `--exclude='${pattern}'`).join(' ')}`;
  const text = await host.runOk(`cd ${DATA}; exec 2>/dev/null
    echo "disk KiB=$(${du} . | cut -f1)"
    echo "files=$(${du} --inodes . | cut -f1)"
    echo "history=$(du -c master-*/history.sqlite | tail -1 | cut -f1)"
    echo "bounded=$(du -c ${Object.keys(BOUNDED_KIB_MAX).join(' ')} | tail -1 | cut -f1)"
    for pid in $(ls ${LIVE_MEMORY}); do
      kind=$(grep -aoE '(coord|master|agent)/main|run-cli' /proc/$pid/cmdline | head -1)
      [ -z "$kind" ] || echo "${host.name} \${kind%/main} $pid live MiB=$(<${LIVE_MEMORY}/$pid)"
    done`);
  return text.split('\n').map((line) => {
    const [name, value] = line.replace('run-cli', 'supervisor').split('=');
    return [name!, Number(value)];
  });
}

export async function listOversizedFiles(host: LabHost): Promise<string[]> {
  const commands = Object.entries(BOUNDED_KIB_MAX).map(([path, kib]) => `du -s -t ${kib}K ${path}`);
  const { out: text } = await host.run(`cd ${DATA}; ${commands.join('; ')}`);
  return text === '' ? [] : [`${host.name} has files beyond their bounds: ${text}`];
}

/**
 * Compares the lowest values in the first and the last third of the samples, for each series. Some
 * sweeps run once in a real minute, so their garbage piles up for two months of the drill.
 */
export function measureGrowth(samples: readonly Sample[]) {
  const third = Math.ceil(samples.length / 3);
  return Object.keys(samples.at(-1)!).map((name) => {
    const [before, after] = [samples.slice(0, third), samples.slice(-third)].map((part) =>
      Math.min(...part.map((sample) => sample[name] ?? 0)),
    ) as [number, number];
    const unit = Object.keys(TOLERANCES).find((one) => name.endsWith(one));
    return {
      text: `${name}: ${+before.toFixed(1)} -> ${+after.toFixed(1)}`,
      // A process that has restarted begins a new series at 0, and so fails the check too.
      isGrowing: unit !== undefined && after - before > TOLERANCES[unit]!,
    };
  });
}
