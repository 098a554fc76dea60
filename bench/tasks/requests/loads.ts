/** The loads of separate-requests.ts. Every task runs `true`, and 256 are in flight. */

export interface TaskRequest {
  readonly name: string;
  readonly argv: readonly string[];
  readonly timeoutSeconds?: number;
  readonly resources?: { readonly cpus: number; readonly mem: number };
}

export interface Load {
  readonly label: string;
  /** The goal for the cpu time, relative to HyperQueue's. */
  readonly cpuRatioMax: number;
  /** For each user, how many of their tasks have been submitted and have not ended. */
  readonly inFlight: Readonly<Record<string, number>>;
  /** The Unix account of the users' tasks; by default the benchmark's own. */
  readonly account?: string;
  /** `random` returns a number from 0 to 1, in the same sequence in every run. */
  buildRequest(index: number, random: () => number): TaskRequest;
}

const argv = ['true'];
const NAMES = ['align', 'convert', 'filter', 'index', 'merge', 'plot', 'score', 'verify'];
const SIZES = [
  { cpus: 0.5, mem: 64 },
  { cpus: 1, mem: 128 },
  { cpus: 1, mem: 512 },
  { cpus: 2, mem: 256 },
];

export const loads: Readonly<Record<string, Load>> = {
  plain: {
    label: 'plain',
    cpuRatioMax: 1.25,
    inFlight: { local: 256 },
    buildRequest: () => ({ name: 'bench', argv }),
  },
  limit: {
    label: 'each with a time limit',
    cpuRatioMax: 1.25,
    inFlight: { local: 256 },
    buildRequest: () => ({ name: 'bench', argv, timeoutSeconds: 600 }),
  },
  users: {
    label: 'three users, mixed names and sizes',
    cpuRatioMax: 1.5,
    // Served in order of arrival, the first user would get twice as much as each of the others.
    inFlight: { ada: 128, bob: 64, eve: 64 },
    buildRequest: (index, random) => ({
      name: `${NAMES[Math.floor(random() * NAMES.length)]}-${index}`,
      argv,
      resources: SIZES[Math.floor(random() * SIZES.length)]!,
    }),
  },
  // Only root can switch accounts.
  ...(process.getuid?.() === 0 && {
    account: {
      label: 'as another account',
      cpuRatioMax: 1.5,
      inFlight: { ada: 256 },
      account: 'nobody',
      buildRequest: () => ({ name: 'bench', argv }),
    },
  }),
};
