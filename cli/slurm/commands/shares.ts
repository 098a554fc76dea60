/** sshare(1) and sprio(1): the users' shares of each role, and the priorities of pending jobs. */
import { LOCAL_USER } from '#protocol/auth/owners.ts';
import type { UserShare } from '#protocol/resources/user-share.ts';
import { readAllPages } from '#runtime/nats/pages.ts';
import {
  DEFAULT_PARTITION,
  NO_DEBUG_OUTPUT,
  NO_FEDERATION,
  type SlurmCommand,
  type SlurmContext,
} from '../command.ts';
import {
  ACCOUNTING_OPTIONS,
  type AccountingFields,
  createAccountingTable,
  type Field,
  formatRows,
  parseFormat,
  parseOrder,
  sortRows,
} from '../formats.ts';
import { createJobFilter, getOwnUser, type Job } from '../job.ts';
import { findJobs, parseJobIds } from '../jobs.ts';
import { explainWaiting } from '../waiting.ts';

async function listShares(call: SlurmContext) {
  return readAllPages(await call.connect(), 'role.shares', {});
}

/** A role, which sshare shows as an account, or one of its users. */
interface Association {
  readonly cluster: string;
  readonly role: string;
  readonly user?: string;
  readonly normShares: number;
  readonly cpuSeconds: number;
  readonly effectiveUsage: number;
  readonly normUsage: number;
  readonly fairShare?: number;
}

const formatFraction = (value: number | undefined) =>
  value === Number.POSITIVE_INFINITY ? 'inf' : value?.toFixed(6);

const shareFields: AccountingFields<Association> = {
  Account: [-20, ({ role }) => role],
  Cluster: [10, ({ cluster }) => cluster],
  EffectvUsage: [13, ({ effectiveUsage }) => formatFraction(effectiveUsage)],
  FairShare: [10, ({ fairShare }) => formatFraction(fairShare)],
  GrpTRESMins: [30, () => undefined],
  GrpTRESRaw: [30, ({ cpuSeconds }) => `cpu=${Math.round(cpuSeconds / 60)}`],
  ID: [6, () => undefined],
  LevelFS: [10, (row) => formatFraction(row.normShares / row.effectiveUsage)],
  NormShares: [11, ({ normShares }) => formatFraction(normShares)],
  NormUsage: [11, ({ normUsage }) => formatFraction(normUsage)],
  Partition: [12, ({ role }) => role],
  RawShares: [10, () => 1],
  RawUsage: [11, ({ cpuSeconds }) => Math.round(cpuSeconds)],
  TRESRunMins: [30, () => undefined],
  User: [10, ({ user }) => user],
};
const SHARE_FORMAT = 'Account,User,RawShares,NormShares,RawUsage,EffectvUsage,FairShare';
const LONG_SHARE_FORMAT =
  'Account,User,RawShares,NormShares,RawUsage,NormUsage,EffectvUsage,FairShare,LevelFS,GrpTRESMins,TRESRunMins';

export const sshare: SlurmCommand = {
  usage: 'sshare [OPTIONS]',
  options: `${ACCOUNTING_OPTIONS} A|accounts= a|all e|helpformat o|format= l|long m|partition u|users= U|Users M|clusters=`,
  ignored: {
    'v|verbose': NO_DEBUG_OUTPUT,
  },
  async run(call, options) {
    if (options.has('helpformat')) return call.print([Object.keys(shareFields).join(' ')]);
    const usual = (options.has('long') ? LONG_SHARE_FORMAT : SHARE_FORMAT).split(',');
    if (options.has('partition')) usual.splice(2, 0, 'Partition');
    const format = options.list('format') ?? usual;
    const table = createAccountingTable(shareFields, format, options);
    // Snakemake asks this way which accounts a job may name, and accepts any if there are none.
    if (options.has('Users') && format.every((field) => /^acc/i.test(field)))
      return call.print(table([]));
    const { owner, cluster } = await call.connect();
    const toName = (user: string) => (user === LOCAL_USER && user === owner ? getOwnUser() : user);
    const users = options.has('all') ? undefined : (options.list('users') ?? [toName(owner)]);
    const rows = listAssociations((await listShares(call)).shares, owner, cluster)
      .map((row) => (row.user === undefined ? row : { ...row, user: toName(row.user) }))
      .filter(({ role }) => options.list('accounts')?.includes(role) ?? true)
      .filter(({ user }) =>
        user === undefined ? !options.has('Users') : (users?.includes(user) ?? true),
      );
    // Slurm indents the users of an account.
    const indent = (row: Association) =>
      row.user === undefined || options.has('Users') ? row : { ...row, role: ` ${row.role}` };
    call.print(table(rows.map(indent)));
  },
};

/** Lists each role, followed by its users. A caller without any usage appears in the default role. */
function listAssociations(shares: readonly UserShare[], caller: string, cluster: string) {
  const byRole = Map.groupBy(shares, ({ role }) => role);
  const isNew = shares.every(({ user }) => user !== caller);
  if (isNew && !byRole.has(DEFAULT_PARTITION)) byRole.set(DEFAULT_PARTITION, []);
  const sum = (some: readonly UserShare[]) =>
    some.reduce((total, { usageCpuSeconds }) => total + usageCpuSeconds, 0);
  const total = sum(shares);
  const describe = (role: string, cpuSeconds: number, parentSeconds: number) => {
    const normUsage = total === 0 ? 0 : cpuSeconds / total;
    // As in Slurm, this follows from RawUsage. The master's figure also counts what is held now.
    const effectiveUsage = parentSeconds === 0 ? 0 : cpuSeconds / parentSeconds;
    return { cluster, role, cpuSeconds, normUsage, effectiveUsage };
  };
  const unused = { user: caller, usageCpuSeconds: 0, fairShare: 1 };
  return [...byRole].flatMap(([role, known]): Association[] => {
    const users = isNew && role === DEFAULT_PARTITION ? [...known, unused] : known;
    const roleSeconds = sum(known);
    return [
      { ...describe(role, roleSeconds, total), normShares: 1 / byRole.size },
      ...users.map(({ user, usageCpuSeconds, fairShare }) => ({
        ...describe(role, usageCpuSeconds, roleSeconds),
        normShares: 1 / users.length,
        user,
        fairShare,
      })),
    ];
  });
}

/** The weight of every factor. Age and fair share together never exceed one step of priority. */
const WEIGHT = 10_000;

/** A pending job with its factors. Without a job, this is the row of `--weights`. */
interface JobFactors {
  readonly job?: Job;
  readonly site: number;
  readonly age: number;
  readonly fairShare: number;
}

const sumFactors = ({ site, age, fairShare }: JobFactors) => site + age + fairShare;

/** The capital letter selects the weighted factor, and the small one the normalized factor. */
function defineFactor(
  letter: string,
  header: string,
  getFactor: (row: JobFactors) => number | undefined,
): Field<JobFactors>[] {
  const format = (row: JobFactors, toText: (factor: number) => string | number) => {
    const factor = getFactor(row);
    return factor === undefined ? '' : toText(factor);
  };
  return [
    [letter, header, header, (row) => format(row, (factor) => Math.round(factor * WEIGHT))],
    [letter.toLowerCase(), header, header, (row) => format(row, (factor) => factor.toFixed(7))],
  ];
}

const priorityFields: readonly Field<JobFactors>[] = [
  ['i', 'JobID', 'JOBID', ({ job }) => job?.id ?? 'Weights', ({ job }) => job?.task.number],
  ['r', 'PartitionName', 'PARTITION', ({ job }) => job?.partition ?? ''],
  ['u', 'User', 'USER', ({ job }) => job?.user ?? ''],
  ['o', 'Account', 'ACCOUNT', ({ job }) => job?.label('account') ?? ''],
  ['n', 'QOSName', 'QOSNAME', () => ''],
  ['c', 'Cluster', 'CLUSTER', () => ''],
  ['N', 'Nice', 'NICE', ({ job }) => (job ? 0 - job.task.request.priority : '')],
  ['S', 'Site', 'SITE', ({ site }) => site * WEIGHT],
  ['T', 'TRES', 'TRES', () => ''],
  ['t', 'TRES', 'TRES', () => ''],
  ...defineFactor('Y', 'PRIORITY', (row) => row.job && sumFactors(row)),
  ...defineFactor('A', 'AGE', ({ age }) => age),
  ...defineFactor('F', 'FAIRSHARE', ({ fairShare }) => fairShare),
  ...defineFactor('B', 'ASSOC', () => 0),
  ...defineFactor('J', 'JOBSIZE', () => 0),
  ...defineFactor('P', 'PARTITION', () => 0),
  ...defineFactor('Q', 'QOS', () => 0),
];
const priorityFormats = {
  usual: '%.15i %9r %.10Y %.10S %.10A %.10F',
  long: '%.15i %9r %.8u %.10Y %.10S %.10A %.10B %.10F %.10J %.10P %.10Q %.11N %.20T',
  norm: '%.15i %9r %10y %10a %10f',
  longNorm: '%.15i %9r %.8u %10y %10a %10b %10f %10j %10p %10q %20t',
};
/** As in Slurm, jobs that are not yet eligible have no priority. */
const INELIGIBLE = new Set<Job['waitingFor']>(['dependencies', 'begin', 'release', 'retry']);

export const sprio: SlurmCommand = {
  usage: 'sprio [OPTIONS]',
  options:
    'h|noheader j|jobs= l|long n|norm o|format= p|partition= S|sort= u|user= w|weights M|clusters=',
  ignored: {
    'federation local sibling': NO_FEDERATION,
    'v|verbose': NO_DEBUG_OUTPUT,
  },
  async run(call, options, operands) {
    const { usual, long, norm, longNorm } = priorityFormats;
    const [short, full] = options.has('norm') ? [norm, longNorm] : [usual, long];
    const preset = options.has('long') ? full : call.platform.env.SPRIO_FORMAT || short;
    const format = parseFormat(priorityFields, options, preset);
    const order = parseOrder(priorityFields, options.list('sort') ?? ['i']);
    const { shares, isEnabled } = await listShares(call);
    // Fair share is disabled under the policy strict fcfs. Only a job's own priority counts then.
    if (options.has('weights')) {
      const weights = { site: 1, age: Number(isEnabled), fairShare: Number(isEnabled) };
      call.print(formatRows(format, [weights], options));
      return 0;
    }
    const words = [...(options.list('jobs') ?? []), ...operands];
    const ids = words.length > 0 ? parseJobIds(words) : undefined;
    const { owner } = await call.connect();
    const matches = createJobFilter(options);
    const jobs = (await findJobs(call, { ids })).filter(
      (job) => job.state === 'PENDING' && matches(job, owner),
    );
    await explainWaiting(call, jobs);
    const byUser = new Map(shares.map((share) => [`${share.role} ${share.user}`, share]));
    const rows = jobs
      .filter(({ waitingFor }) => !INELIGIBLE.has(waitingFor))
      .map((job) => {
        const share = isEnabled ? byUser.get(`${job.partition} ${job.task.owner}`) : undefined;
        const { age = 0, fairShare = 0 } = share ?? {};
        return { job, site: job.task.request.priority, age, fairShare };
      });
    if (rows.length === 0 && (ids !== undefined || options.has('user'))) {
      call.print(['Unable to find jobs matching user/id(s) specified']);
      return 1;
    }
    call.print(formatRows(format, sortRows(order, rows), options));
    return 0;
  },
};
