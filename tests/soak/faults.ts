/** The faults and operations of a soak run. Each undoes itself, and throws if a command fails. */
import { readdirSync, readFileSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { setTimeout as pause } from 'node:timers/promises';
import { recordKinds, scanRecords } from '#actors/coord/log/records.ts';
import { segmentNumber } from '#actors/coord/log/segments.ts';
import type { TaskState } from '#protocol/tasks/task-states.ts';
import { releaseVersion } from '#runtime/process/version.ts';
import type { SeededRandom } from '#simulation/core/random.ts';
import type { Host } from '../hosts/network.ts';
import { buildRelease } from '../operations/upgrade/release.ts';
import { checkAcknowledged } from './checks.ts';
import {
  DATA,
  DISK,
  type ProcessName,
  processNames,
  type SoakCluster,
  sendSignal,
  TIMEOUT_MS,
  UP,
  waitFor,
} from './cluster.ts';
import { type Workload, workloads } from './journal.ts';

export interface Context {
  readonly cluster: SoakCluster;
  readonly random: SeededRandom;
  /** The victim. */
  readonly host: Host;
  /** How long a pause, a partition or a full disk lasts. */
  readonly durationMs: number;
}

export interface Fault {
  readonly name: string;
  /** The victim is the host of this leader, rather than a random one. */
  readonly leader?: 'coord' | 'master';
  /** The victim's processes that may exit. */
  readonly restarts?: readonly ProcessName[];
  /** All hosts are victims. */
  readonly isClusterWide?: boolean;
  /** It may restart the database and the queue, as may a fault that has `listTaskEnds`. */
  readonly restartsStores?: boolean;
  /** The workloads that must see no error. With `order`, each job must also run exactly once. */
  readonly unaffected?: readonly Workload[];
  /** The states other than TASK_FINISHED in which it may end a task that forbids retries. */
  readonly listTaskEnds?: (durationMs: number) => readonly TaskState[];
  run(context: Context): Promise<{ detail?: string; violations?: Iterable<string> }>;
}

/** Instances and proxies keep serving without masters, coords, agents and NATS. */
const SERVED: readonly Workload[] = ['response', 'order'];

/** A new leading master removes an agent after 20 s, which includes the time to reconnect. */
const listEndsOfAbsence = (durationMs: number): TaskState[] =>
  durationMs >= 15_000 ? ['TASK_LOST'] : [];

function kill(name: string, restarts: readonly ProcessName[], options: Partial<Fault> = {}): Fault {
  return {
    name: `kill-${name}`,
    restarts,
    ...options,
    async run({ cluster, host }) {
      const hosts = options.isClusterWide ? cluster.hosts : [host];
      await Promise.all(hosts.map((each) => sendSignal(each, 'KILL', restarts)));
      if (restarts.includes('supervisor')) await Promise.all(hosts.map((each) => cluster.up(each)));
      return {};
    },
  };
}

async function wait(durationMs: number) {
  await pause(durationMs);
  return { detail: `${durationMs / 1000} s` };
}

function suspend(name: string, names: readonly ProcessName[], leader?: Fault['leader']): Fault {
  return {
    name: `pause-${name}`,
    leader,
    ...(names.includes('agent') && { listTaskEnds: listEndsOfAbsence }),
    ...(!names.includes('proxy') && { unaffected: SERVED }),
    async run({ host, durationMs }) {
      await sendSignal(host, 'STOP', names);
      return wait(durationMs).finally(() => sendSignal(host, 'CONT', names));
    },
  };
}

/** Cuts the victim off from `count` other hosts. */
function partition(name: string, count: number, leader: Fault['leader']): Fault {
  return {
    name: `partition-${name}`,
    leader,
    listTaskEnds: listEndsOfAbsence,
    run({ cluster, host, random, durationMs }) {
      host.partition(
        ...random.shuffle(cluster.hosts.filter((each) => each !== host)).slice(-count),
      );
      return wait(durationMs).finally(() => host.heal());
    },
  };
}

async function fillDisk({ host, durationMs }: Context) {
  // The loop takes the space that the servers free. The coord notices only when its preallocated log
  // is used up, within about ten seconds.
  const seconds = 15 + durationMs / 1000;
  const { all } = await host.run(`cd ${DISK}; fallocate -l 2G filler
    timeout ${seconds} sh -c 'while :; do cat /dev/zero >>filler-rest; sleep 1; done'; rm filler*`);
  if (!all.includes('write error: No space left')) throw new Error(`the disk was not full: ${all}`);
  return { detail: `${seconds} s` };
}

/** Damage after this offset cannot be told from a torn write. */
function countSyncedBytes(name: string, bytes: Buffer): number {
  const segment = segmentNumber(name);
  if (segment === undefined) return bytes.length;
  const { records } = scanRecords(bytes, segment);
  return records.findLast(({ kind }) => kind === recordKinds.syncMarker)?.slot ?? 0;
}

/** Damages the newest file of a kind and kills its coord, which must notice and repair itself. */
function flipBit(kind: 'log' | 'snapshot'): Fault {
  return {
    name: `flip-${kind}`,
    restarts: ['coord'],
    unaffected: SERVED,
    async run({ cluster, host, random }) {
      const coord = `coord-${cluster.getCoordNumber(host)}`;
      const directory = host.mountedPath(`${DATA}/${coord}/state`);
      const findLastReport = () =>
        host.runOk(`grep '"${kind} damaged"' ${DATA}/logs/${coord}.log | tail -1`);
      const earlierReport = await findLastReport();
      let detail = '';
      await waitFor(async () => {
        await sendSignal(host, 'STOP', ['coord']);
        try {
          const name = readdirSync(directory)
            .sort()
            .findLast((each) => each.match(`^${kind}-\\d+$`));
          if (name === undefined) return [`${coord} has no ${kind}`];
          const bytes = readFileSync(join(directory, name));
          const syncedBytes = countSyncedBytes(name, bytes);
          if (syncedBytes === 0) return [`${name} is empty`];
          const offset = random.below(syncedBytes);
          bytes[offset]! ^= 1 << random.below(8);
          writeFileSync(join(directory, name), bytes, { flag: 'r+' });
          detail = `${name}, byte ${offset}`;
          return [];
        } finally {
          await sendSignal(host, detail === '' ? 'CONT' : 'KILL', ['coord']);
        }
      });
      await waitFor(async () =>
        ['', earlierReport].includes(await findLastReport())
          ? [`${coord} has not noticed the damage in ${detail}`]
          : [],
      );
      return { detail };
    },
  };
}

async function backUpAndRestore({ cluster, host }: Context) {
  const { spare, journal, network } = cluster;
  const [file, passphrase] = [`${network.directory}/backup`, `${network.directory}/passphrase`];
  writeFileSync(passphrase, 'the passphrase of a soak run');
  const args = `${file} --passphrase-file ${passphrase} --data ${DATA}`;
  const beforeMs = Date.now();
  await host.runOk(`rm -f ${file} && mesozoo backup save ${args}`);
  try {
    // An agent would run the services and schedules a second time.
    await spare.runOk(
      `rm -rf ${DATA} && mesozoo backup restore ${args} --coords 1 && ${UP} --agents 0`,
    );
    const state = await cluster.readState(spare);
    return {
      detail: `${state.znodes.length} znodes, ${Object.keys(state.tasks).length} tasks`,
      violations: checkAcknowledged(journal.read(), state, beforeMs).map(
        (each) => `after the restore, ${each}`,
      ),
    };
  } finally {
    await spare.run(`mesozoo down --data ${DATA}`);
  }
}

/** Upgrades to the same code under a higher version. */
function upgrade(ending: 'finalize' | 'rollback'): Fault {
  return {
    name: `upgrade-${ending}`,
    restarts: ['coord', 'master', 'agent'],
    isClusterWide: true,
    unaffected: [...SERVED, 'task'],
    async run({ cluster, host }) {
      const steps = cluster.journal.read().step.length;
      const target = releaseVersion.replace(/(\d+)(-dev)?$/, (_, patch) =>
        String(Number(patch) + steps + 1),
      );
      const file = join(cluster.network.directory, 'release.tgz');
      const run = (args: string) =>
        host.runOk(`mesozoo upgrade ${args} --data ${DATA}`, 3 * TIMEOUT_MS);
      const readVersions = async () =>
        [
          ...new Set(
            (await host.run('mesozoo status')).out.match(/(?<= )\d+\.\d+\.\d+(-dev)?(?=\+|$)/gm),
          ),
        ].join();
      const waitForVersion = (expected: string) =>
        waitFor(async () => {
          const versions = await readVersions();
          return versions === expected ? [] : [`the servers run ${versions}, not ${expected}`];
        });
      const previous = await readVersions();
      await buildRelease(file, target);
      try {
        await run(file);
        await waitForVersion(target);
        await run(ending);
      } catch (error) {
        // An unfinished upgrade would block all later ones.
        await run('rollback --force').catch(console.error);
        throw error;
      }
      await waitForVersion(ending === 'finalize' ? target : previous);
      return { detail: `${previous} to ${target}` };
    },
  };
}

async function rotateSecrets({ cluster, host }: Context) {
  const readSecret = (each: Host): string =>
    JSON.parse(readFileSync(each.mountedPath(`${DATA}/secrets.json`), 'utf8')).system;
  const previous = readSecret(host);
  await host.runOk('mesozoo rotate', TIMEOUT_MS);
  const stale = cluster.hosts.filter((each) => readSecret(each) === previous);
  return { violations: stale.map(({ name }) => `${name} still uses the old secret`) };
}

export const faults: readonly Fault[] = [
  kill('coord', ['coord'], { leader: 'coord', unaffected: SERVED }),
  kill('master', ['master'], { leader: 'master', unaffected: [...SERVED, 'write'] }),
  kill('agent', ['agent'], { unaffected: workloads }),
  kill('nats', ['nats', 'outer-nats'], { unaffected: SERVED }),
  kill('proxy', ['proxy']),
  kill('host', processNames),
  kill('cluster', processNames, { isClusterWide: true }),
  suspend('coord', ['coord'], 'coord'),
  suspend('master', ['master'], 'master'),
  suspend('host', processNames),
  partition('coord', 2, 'coord'),
  partition('master', 2, 'master'),
  partition('link', 1, 'coord'),
  {
    name: 'full-disk',
    restarts: ['coord', 'agent'],
    listTaskEnds: () => ['TASK_LOST', 'TASK_FAILED'],
    run: fillDisk,
  },
  flipBit('log'),
  flipBit('snapshot'),
  upgrade('finalize'),
  upgrade('rollback'),
  {
    name: 'rotate',
    isClusterWide: true,
    unaffected: [...SERVED, 'task'],
    run: rotateSecrets,
  },
  { name: 'backup-restore', unaffected: workloads, run: backUpAndRestore },
  {
    name: 'rollout',
    unaffected: workloads,
    run: ({ host }) => host.runOk('mesozoo service restart echo', TIMEOUT_MS).then(() => ({})),
  },
  {
    name: 'stack-update',
    unaffected: workloads,
    run: async ({ cluster, host }) => ({
      detail: `release ${await cluster.stack.applyNextRelease(host)}`,
    }),
  },
  {
    name: 'stack-restart-db',
    restartsStores: true,
    unaffected: workloads,
    run: ({ host }) => host.runOk('mesozoo service restart shop-db', TIMEOUT_MS).then(() => ({})),
  },
];

export const quiet: Fault = {
  name: 'quiet',
  unaffected: workloads,
  run: ({ durationMs }) => wait(durationMs),
};
