/**
 * Chooses the profiles that search for a mutant. The choice depends only on the paths that it
 * edits and on what each profile runs, so a mutant cannot point the search at its bug.
 */
import { type Profile, type ProfileName, toleratesDelays } from '../faults/profile.ts';
import { profiles } from '../faults/profiles.ts';
import type { Mutant } from './core/mutant.ts';

type ProfileFilter = (profile: Profile) => boolean;

const hasOnlyQuorum: ProfileFilter = ({ masters }) => masters === 0;
const hasMasters: ProfileFilter = ({ masters }) => masters > 0;
const hasAgents: ProfileFilter = ({ agents }) => agents > 0;
const hasServices: ProfileFilter = ({ services, fullQueue, preemption }) =>
  Boolean(services || fullQueue || preemption);
const hasCalls: ProfileFilter = ({ services }) => services === 'functions';
const hasContention: ProfileFilter = ({ day, backfill, lending, fullQueue, preemption }) =>
  Boolean(day || backfill || lending || fullQueue || preemption);

/** The first row that matches a file applies. */
const areas: readonly (readonly [directory: RegExp, name: string, ProfileFilter])[] = [
  [/^(actors\/coord|machines\/quorum)\//, 'coord', hasOnlyQuorum],
  [/^actors\/client\//, 'client', hasOnlyQuorum],
  // A framework's calls are those of Mesos' API, and not of functions.
  [/^actors\/master\/frameworks\//, 'master', hasMasters],
  [/^actors\/worker\/|\/(calls|blocks)\/|\/(segment|call|worker)-|\/throttles/, 'calls', hasCalls],
  [/^(actors\/framework|machines)\/services\//, 'services', hasServices],
  [/^(actors\/(master|framework)|machines\/scheduling)\//, 'master', hasMasters],
  [/^(actors|machines)\/agent\//, 'agent', hasAgents],
  [/^/, 'shared', () => true],
];

/** Paths whose code only some workloads of their area use much. */
const specialties: readonly (readonly [directory: RegExp, ProfileFilter])[] = [
  [/^actors\/coord\/api\/zookeeper\//, ({ zookeeperClients }) => Boolean(zookeeperClients)],
  [/^actors\/coord\/log\//, ({ everyMs }) => everyMs.crashMachine !== undefined],
  [/^actors\/(client\/watches|coord\/api\/nats)\//, ({ clientLoad }) => clientLoad === 'busy'],
  [/^actors\/client\/recipes\//, ({ locks }) => Boolean(locks)],
  [/^actors\/master\/submissions\//, ({ publishes }) => Boolean(publishes)],
  [/^actors\/master\/alerts\//, ({ alerts }) => Boolean(alerts)],
  [/^actors\/master\/operators\//, ({ day }) => Boolean(day)],
  [/^actors\/master\/scheduling\//, hasContention],
  [
    /^actors\/(master\/(frameworks|offers)|framework\/sdk)\//,
    ({ framework }) => Boolean(framework),
  ],
  [
    /^actors\/(framework\/tasks|master\/(agents|launches|bundled|persistence)|agent\/(attempts|checkpoint|status-updates))\//,
    ({ taskClients, services, lending }) => (taskClients > 0 && !services) || Boolean(lending),
  ],
  [/^actors\/agent\/(services|volumes)\//, hasServices],
  [/^(actors|machines)\/agent\/|^actors\/master\/agents\//, ({ target }) => target === 'agent'],
  [/^actors\/agent\/master\//, (profile) => profile.masters > 1 && toleratesDelays(profile)],
  // These features are spread over several directories, in files that are named after them.
  [/requeues|lost-tasks|host-failures/, ({ everyMs }) => everyMs.poisonTask !== undefined],
  [/^actors\/master\/.*framework|\/sdk\//, ({ target }) => target === 'client'],
  [/retention|use-tracker|sandbox-gc/, ({ retention }) => Boolean(retention)],
  [/tasks-framework|wired-components|task-store|archiver/, hasCalls],
  [/backfill/, ({ backfill }) => Boolean(backfill)],
  [/preempt/, ({ preemption }) => Boolean(preemption)],
  [/revoc|lend/, ({ lending }) => Boolean(lending)],
  [/instance/, hasServices],
  [/volume|singleton/, ({ services }) => services === 'stateful'],
  [/shutdown/, ({ services }) => services === 'shutdown'],
];

/** A specialty's profiles together get this multiple of the cpu time that its whole area gets. */
const SPECIALTY_WEIGHT = 3;

function countShares({ masters, coords, clientLoad, liveness }: Profile): number {
  // No other profile of the quorum can find a lack of progress under a lasting fault.
  if (liveness && masters === 0) return 6;
  // Most of the quorum's profiles draw the same loads, so the few with another one count for more.
  if (clientLoad !== undefined) return 4;
  // A budget allows about 25 seeds with masters, and a replicated quorum doubles their cost.
  return masters > 0 && !coords.includes(1) ? 0.3 : 1;
}

const findArea = (file: string) => areas.find(([directory]) => directory.test(file))!;

export function getArea({ edits }: Mutant): string {
  const [, name] = findArea(edits[0]!.file);
  return name;
}

/** Returns each profile's relative share of the cpu time. */
export function weighProfiles({ edits }: Mutant): Map<ProfileName, number> {
  const weights = new Map<ProfileName, number>();
  const share = (weight: number, chosen: readonly Profile[]) => {
    const total = chosen.reduce((sum, profile) => sum + countShares(profile), 0);
    for (const profile of chosen)
      weights.set(
        profile.name,
        (weights.get(profile.name) ?? 0) + (weight * countShares(profile)) / total,
      );
  };
  for (const { file } of edits) {
    const [, , isInArea] = findArea(file);
    const candidates = Object.values(profiles).filter(isInArea);
    share(1, candidates);
    for (const [directory, isSpecial] of specialties)
      if (directory.test(file)) share(SPECIALTY_WEIGHT, candidates.filter(isSpecial));
  }
  return weights;
}
