/** What goes wrong in the time-lapse drill, and which problems must then be posted. */
import { limits } from '#protocol/core/limits.ts';
import type { SeededRandom } from '#simulation/core/random.ts';
import type { LabHost } from '../host.ts';
import { DAY_SECONDS } from './clocks.ts';
import { type AgingCluster, BACKUPS, OWN_CERTIFICATE_HOST } from './cluster.ts';
import type { Work } from './work.ts';

export interface DecayDeps {
  readonly cluster: AgingCluster;
  readonly work: Work;
  readonly random: SeededRandom;
}

export interface Decay {
  /** The keys of the problems that must be posted, and that must last until the repair. */
  readonly problems: readonly string[];
  /** The keys of further problems that this decay can cause, depending on the timing. */
  readonly consequences?: readonly string[];
  inject(): unknown;
  repair(): unknown;
}

const YEAR_SECONDS = 365 * DAY_SECONDS;
const SHOP_DEGRADED = 'SERVICE_DEGRADED service/shop';

export const decays = {
  'failing-schedule': ({ cluster }) => ({
    problems: ['SCHEDULE_FAILING schedule/local/dump'],
    ...byFlag(cluster, 'dump-fails'),
  }),

  'hung-schedule': ({ cluster, work }) => {
    const setHung = (isHung: boolean) => {
      work.isDumpHung = isHung;
      cluster.setFlag('dump-hangs', isHung);
    };
    return {
      problems: ['SCHEDULE_OVERDUE schedule/local/dump'],
      inject: () => setHung(true),
      repair: () => setHung(false),
    };
  },

  'missing-backup-directory': ({ cluster: { head } }) => ({
    problems: ['BACKUP_FAILING host/head'],
    consequences: ['BACKUP_OVERDUE host/head'],
    inject: () => head.runOk(`mv ${BACKUPS} ${BACKUPS}.away`),
    repair: () => head.runOk(`mv ${BACKUPS}.away ${BACKUPS}`),
  }),

  /** The warning must come while there is still room for everybody's output. */
  'filling-disk': ({ cluster, random }) => {
    const host = random.pick(cluster.servers);
    return {
      problems: [`DISK_FILLING host/${host.name}`],
      inject: () =>
        host.runOk(`read size free < <(df -B1 --output=size,avail /var/lib | tail -1)
          fallocate -l $((free - size * 14 / 100)) /var/lib/filler`),
      repair: () => host.runOk('rm /var/lib/filler'),
    };
  },

  'skewed-clock': ({ cluster, random }) => {
    const host = random.pick(cluster.servers);
    return {
      problems: [`CLOCK_SKEW host/${host.name}`],
      inject: () => cluster.clocks.setError(host, random.pick([-3, 3]) * 3600),
      repair: () => cluster.clocks.setError(host, 0),
    };
  },

  'expiring-certificate': ({ cluster }) => {
    const host = cluster.servers.find(({ name }) => name === OWN_CERTIFICATE_HOST)!;
    return {
      problems: [`CERTIFICATE_EXPIRING host/${host.name}`],
      inject: () => cluster.installCertificate(host, 5),
      repair: () => cluster.installCertificate(host, 3650),
    };
  },

  'filling-table': ({ cluster }) => {
    const keys = Array.from({ length: limits.configKeys * 0.82 }, (_, at) => `flag-${at}`);
    return {
      problems: ['TABLE_FILLING table/config-keys'],
      async inject() {
        for (const key of keys) await cluster.call('config.set', { key, value: 'on' });
      },
      async repair() {
        for (const key of keys) await cluster.call('config.remove', { key });
      },
    };
  },

  'monitor-away': ({ cluster }) => ({
    problems: ['HEARTBEAT_FAILING cluster'],
    ...byFlag(cluster, 'heartbeat-is-away'),
  }),

  /** A rented host disappears, and the operator removes it. */
  'vanished-host': ({ cluster }) => {
    const name = `spot${cluster.clocks.day}`;
    return {
      problems: [`AGENT_UNREACHABLE host/${name}`],
      consequences: [formatWaitingTasks(name)],
      inject: async () => (await cluster.joinAgent(name)).destroy(),
      repair: () => cluster.head.runOk(`mesozoo leave ${name} --now`),
    };
  },

  'power-cut': ({ cluster, random }) => {
    const host = random.pick(cluster.servers);
    return {
      problems: listOutageProblems(host),
      consequences: [SHOP_DEGRADED, formatWaitingTasks(host.name)],
      inject: () => host.cutPower(),
      repair: () => cluster.boot(host),
    };
  },

  'one-boot-a-year-ahead': (deps) => bootWithWrongClock(deps, YEAR_SECONDS),
  'one-boot-a-year-behind': (deps) => bootWithWrongClock(deps, -YEAR_SECONDS),

  /** The servers agree, as they do with a wrong time server. The repair is another restart. */
  'all-boot-a-year-ahead': ({ cluster }) => ({
    problems: ['CLOCK_UNTRUSTED cluster'],
    // A rented host keeps the right time, and so differs from the majority.
    consequences: [
      SHOP_DEGRADED,
      ...cluster.lab.hosts
        .filter((host) => host.isOn && !cluster.servers.includes(host))
        .map(({ name }) => `CLOCK_SKEW host/${name}`),
    ],
    inject: () => reboot(cluster, cluster.servers, YEAR_SECONDS),
    repair: () => reboot(cluster, cluster.servers, 0),
  }),
} satisfies Record<string, (deps: DecayDeps) => Decay>;

export type DecayName = keyof typeof decays;

const RESTARTS: readonly DecayName[] = [
  'power-cut',
  'one-boot-a-year-ahead',
  'one-boot-a-year-behind',
  'all-boot-a-year-ahead',
];

export function hasRestart(names: readonly DecayName[]): boolean {
  return names.some((name) => RESTARTS.includes(name));
}

function byFlag(cluster: AgingCluster, name: string): Pick<Decay, 'inject' | 'repair'> {
  return { inject: () => cluster.setFlag(name, true), repair: () => cluster.setFlag(name, false) };
}

function bootWithWrongClock({ cluster, random }: DecayDeps, errorSeconds: number): Decay {
  const host = random.pick(cluster.servers);
  return {
    problems: [`CLOCK_SKEW host/${host.name}`],
    // On a slow machine, the boot itself lasts long enough to be posted.
    consequences: [...listOutageProblems(host), SHOP_DEGRADED, formatWaitingTasks(host.name)],
    inject: () => reboot(cluster, [host], errorSeconds),
    repair: () => cluster.clocks.setError(host, 0),
  };
}

function listOutageProblems({ name }: LabHost): string[] {
  return [`AGENT_UNREACHABLE host/${name}`, 'COORD_FAILED coords', 'MASTER_MISSING masters'];
}

/** Posted only if a task happens to run on the host. */
function formatWaitingTasks(hostName: string): string {
  return `TASK_UNREACHABLE host/${hostName}`;
}

async function reboot(cluster: AgingCluster, hosts: readonly LabHost[], errorSeconds: number) {
  await Promise.all(hosts.map((host) => host.cutPower()));
  for (const host of hosts) cluster.clocks.setError(host, errorSeconds);
  await Promise.all(hosts.map((host) => cluster.boot(host)));
}
