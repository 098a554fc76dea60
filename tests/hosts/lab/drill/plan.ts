/** Draws a drill's faults and jobs from its seed. Their timing also depends on the cluster. */
import type { SeededRandom } from '#simulation/core/random.ts';
import { COLLEAGUES } from '../accounts.ts';
import { GPU_HOST, HOSTS, SERVERS } from './cluster.ts';
import { type FaultKind, faults } from './faults.ts';
import type { Submission } from './jobs.ts';

/** One fault with 25 jobs. */
export interface Round {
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

const KINDS = [...Object.keys(faults), 'upgrade'];
/** Each kind once, and a copy of each kind of host. */
export const ALL_FAULTS = KINDS.flatMap((kind) =>
  kind === 'copy' ? ['copy@server', `copy@${GPU_HOST}`] : kind,
);

/** An entry is `KIND`, `KIND@HOST` or `KIND@server`. */
export function planRounds(random: SeededRandom, entries: readonly string[]): Round[] {
  return random.shuffle(entries).map((entry, index) => {
    const [kind = '', place = kind === 'upgrade' || random.chance(0.6) ? 'server' : GPU_HOST] =
      entry.split('@');
    const host = place === 'server' ? random.pick(SERVERS) : place;
    if (!KINDS.includes(kind) || !HOSTS.includes(host))
      throw new Error(`"${entry}" is no fault: the kinds are ${KINDS}, and the hosts ${HOSTS}`);
    return planRound(random, index + 1, kind as Round['kind'], host);
  });
}

function planRound(random: SeededRandom, number: number, kind: Round['kind'], host: string): Round {
  const draw = (name: string, fields: Partial<Submission>): Submission => ({
    name: `${name}-${number}`,
    owner: random.pick(COLLEAGUES),
    kind: 'plain',
    seconds: random.integer(2, 15) / 10,
    ...fields,
  });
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
