/** Draws a drill's faults and jobs from its seed. Their timing also depends on the cluster. */
import type { SeededRandom } from '#simulation/core/random.ts';
import { COLLEAGUES } from '../accounts.ts';
import { type BreakageKind, breakages } from './breakages.ts';
import { GPU_HOST, HOSTS, SERVERS } from './cluster.ts';
import { type FaultKind, faults } from './faults.ts';
import type { Submission } from './jobs.ts';

/** One fault with 25 jobs. */
export interface FaultRound {
  readonly kind: FaultKind | 'upgrade';
  readonly host: string;
  /** How long the fault lasts after `status` has named it. */
  readonly lastsMs: number;
  /** Runs on the host when the fault begins. */
  readonly heldJob: Submission;
  readonly jobsBefore: readonly Submission[];
  /** Needs the host while it has the fault. */
  readonly pinnedJob: Submission;
  readonly jobsDuring: readonly Submission[];
}

/** A cut of the host's link beyond the wait of two jobs. A long one lasts until its agent is removed. */
export interface CutRound {
  readonly kind: (typeof CUTS)[number];
  readonly host: string;
  /** Succeeds during the cut, and cannot succeed again. */
  readonly consumer: Submission;
  /** Depends on the consumer. */
  readonly dependent: Submission;
  /** Has a trap that removes its work directory, and starts again during the cut. */
  readonly cleaner: Submission;
  readonly successorHost: string;
  /** Have the default wait, which outlasts the cut. */
  readonly bystanders: readonly Submission[];
}

export interface OwnFaultsRound {
  readonly kind: 'own-faults';
  /** Whose disk is filled. */
  readonly host: string;
  readonly failingJobs: readonly Submission[];
  readonly diskFiller: Submission;
}

export interface BreakageRound {
  readonly kind: BreakageKind;
  readonly host: string;
  /** One for each host, before the breakage. They end the owner's failures of earlier rounds. */
  readonly soundJobs: readonly Submission[];
  /** The jobs of one owner, each of which would fail on the host. */
  readonly queue: readonly Submission[];
  /** Runs on the host after its repair. Without it, an operator clears the problem. */
  readonly clearingJob: Submission | undefined;
}

/** See solo-rounds.ts. */
export type SoloRound = CutRound | OwnFaultsRound | BreakageRound;
export type Round = FaultRound | SoloRound;
type DrawJob = (name: string, fields: Partial<Submission>) => Submission;

/** Its jobs wait only briefly for a host that is cut off. */
export const SHORT_WAIT_PARTITION = 'brief';
const QUEUE_JOBS = 30;
const BREAKAGES_PER_DRILL = 5;
const CUTS = ['short-cut', 'long-cut'] as const;
const BREAKAGES = Object.keys(breakages);
const SHARED_KINDS = [...Object.keys(faults), 'upgrade'];
const KINDS = [...SHARED_KINDS, ...CUTS, 'own-faults', ...BREAKAGES];
/** Each fault once, and a copy of each kind of host. The seed chooses the cut and the breakages. */
export const ALL_FAULTS = [
  ...SHARED_KINDS.flatMap((kind) => (kind === 'copy' ? ['copy@server', `copy@${GPU_HOST}`] : kind)),
  'cut',
  'own-faults',
  ...Array<string>(BREAKAGES_PER_DRILL).fill('breakage'),
];

export const formatRound = ({ kind, host }: Round) => `${kind}@${host}`;
export const isSolo = (round: Round): round is SoloRound => !SHARED_KINDS.includes(round.kind);

/** An entry is `KIND`, `KIND@HOST` or `KIND@server`. `cut` and `breakage` stand for any such kind. */
export function planRounds(random: SeededRandom, entries: readonly string[]): Round[] {
  const unusedBreakages = random.fork('breakages').shuffle(BREAKAGES);
  const drawKind = (name: string) => {
    if (name === 'breakage') return unusedBreakages.pop() ?? random.pick(BREAKAGES);
    return name === 'cut' ? random.pick(CUTS) : name;
  };
  // With a full disk, a server's coord would stop too, which the fault `full-disk` tries.
  const drawPlace = (kind: string) =>
    kind === 'upgrade' || (kind !== 'own-faults' && random.chance(0.6)) ? 'server' : GPU_HOST;
  return random.shuffle(entries).map((entry, index) => {
    const [name = '', place = drawPlace(name)] = entry.split('@');
    const kind = drawKind(name);
    const host = place === 'server' ? random.pick(SERVERS) : place;
    if (!KINDS.includes(kind) || !HOSTS.includes(host))
      throw new Error(`"${entry}" is no fault: the kinds are ${KINDS}, and the hosts ${HOSTS}`);
    const draw: DrawJob = (job, fields) => ({
      name: `${job}-${index + 1}`,
      owner: random.pick(COLLEAGUES),
      kind: 'plain',
      seconds: random.integer(2, 15) / 10,
      ...fields,
    });
    if (kind === 'short-cut' || kind === 'long-cut') return planCut(random, draw, kind, host);
    if (kind === 'own-faults') return planOwnFaults(random, draw, host);
    if (BREAKAGES.includes(kind)) return planBreakage(random, draw, kind as BreakageKind, host);
    return planFault(random, draw, kind as FaultRound['kind'], host);
  });
}

function planCut(
  random: SeededRandom,
  draw: DrawJob,
  kind: CutRound['kind'],
  host: string,
): CutRound {
  const givenUp = { hosts: [host], options: `-p ${SHORT_WAIT_PARTITION}`, hasWrittenWait: true };
  return {
    kind,
    host,
    consumer: draw('consumer', { ...givenUp, kind: 'consumer', startsMax: 1 }),
    dependent: draw('dependent', { startsMax: 1 }),
    cleaner: draw('cleaner', { ...givenUp, kind: 'cleaner', startsMax: 2 }),
    successorHost: random.pick(HOSTS.filter((each) => each !== host)),
    // The master removes no agent for which a job still waits.
    bystanders: kind === 'long-cut' ? [] : [draw('bystander', { hosts: [host], startsMax: 1 })],
  };
}

function planOwnFaults(random: SeededRandom, draw: DrawJob, host: string): OwnFaultsRound {
  const drawFailing = (name: string, fields: Partial<Submission>) =>
    draw(name, { kind: 'fail', exitCode: random.integer(2, 125), startsMax: 1, ...fields });
  return {
    kind: 'own-faults',
    host,
    // The array has enough elements to fail three times in a row on every host.
    failingJobs: [drawFailing('failing', {}), drawFailing('failing-array', { elements: 16 })],
    diskFiller: drawFailing('filler', { kind: 'fill-disk', hosts: [host], seconds: 2 }),
  };
}

function planBreakage(
  random: SeededRandom,
  draw: DrawJob,
  kind: BreakageKind,
  host: string,
): BreakageRound {
  const fields = { kind: 'convert', owner: random.pick(COLLEAGUES), seconds: 0.2 } as const;
  // Fifteen jobs do not fit on the sound hosts, so some of them meet the broken one.
  const separateJobs = random.pick([2, 15]);
  const attempts = random.chance(0.5) ? 2 : undefined;
  const queued = { ...fields, attempts, startsMax: attempts ?? 1 };
  return {
    kind,
    host,
    soundJobs: HOSTS.map((each) => draw(`sound-${each}`, { ...fields, hosts: [each] })),
    queue: [
      ...Array.from({ length: separateJobs }, (_, at) => draw(`sweep${at + 1}`, queued)),
      draw('sweep', { ...queued, elements: QUEUE_JOBS - separateJobs }),
    ],
    clearingJob: random.chance(0.5) ? draw('repaired', { ...fields, hosts: [host] }) : undefined,
  };
}

function planFault(
  random: SeededRandom,
  draw: DrawJob,
  kind: FaultRound['kind'],
  host: string,
): FaultRound {
  const pair = [host, random.pick(HOSTS.filter((each) => each !== host))];
  const steps = { kind: 'steps', hosts: pair } as const;
  const single = { kind: host === GPU_HOST ? 'gpu' : 'plain', hosts: [host] } as const;
  const holdsSteps = kind === 'upgrade' || random.chance(0.5);
  return {
    kind,
    host,
    lastsMs: random.integer(0, 10_000),
    heldJob: draw('held', { ...(holdsSteps ? steps : single), seconds: random.integer(1, 8) }),
    jobsBefore: [draw('chain', { kind: 'chain' }), draw('early', { elements: 10 })],
    pinnedJob: draw('pinned', single),
    jobsDuring: [
      draw('gpu', { kind: 'gpu', elements: 2 }),
      draw('late', { elements: 8 }),
      draw('steps', steps),
    ],
  };
}
