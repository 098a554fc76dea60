/** squeue(1): lists pending and running jobs, or running steps. */
import {
  failUsage,
  JobLookupError,
  NO_DEBUG_OUTPUT,
  NO_FEDERATION,
  NO_HIDDEN_PARTITIONS,
  type SlurmCommand,
  type SlurmContext,
} from '../command.ts';
import {
  DOCUMENT_OPTIONS,
  describeQueuedJob,
  formatDocument,
  wantsDocument,
} from '../fields/documents.ts';
import { createQueueFields, listTaskFields } from '../fields/queue-fields.ts';
import { createStepQueueFields } from '../fields/step-fields.ts';
import {
  type Field,
  formatRows,
  listFields,
  parseFormat,
  parseOrder,
  sortRows,
} from '../formats.ts';
import type { Options } from '../getopt.ts';
import { createJobFilter, type Job, type JobWith } from '../job.ts';
import { isRemembered, readOldestEndMs } from '../job-age.ts';
import { findJobs, findProjectedJobs, type JobQuery, parseJobIds } from '../jobs.ts';
import {
  isNamedBy,
  type JobStep,
  listRunningSteps,
  parseStepId,
  splitIds,
} from '../records/job-steps.ts';
import { formatSlurmMemory } from '../values.ts';
import { explainWaiting } from '../waiting.ts';
import { addVariables, printListing } from './listing.ts';

const formats: Readonly<Record<string, string>> = {
  usual: '%.18i %.9P %.8j %.8u %.2t %.10M %.6D %R',
  long: '%.18i %.9P %.8j %.8u %.8T %.10M %.9l %.6D %R',
  start: '%.18i %.9P %.8j %.8u %.2t %.19S %.6D %20Y %R',
  steps: '%.15i %.8j %.9P %.8u %.9M %N',
};

const optionsByVariable = {
  SQUEUE_ACCOUNT: 'account',
  SQUEUE_ARRAY: 'array',
  SQUEUE_FORMAT: 'format',
  SQUEUE_FORMAT2: 'Format',
  SQUEUE_LICENSES: 'licenses',
  SQUEUE_NAMES: 'name',
  SQUEUE_PARTITION: 'partition',
  SQUEUE_QOS: 'qos',
  SQUEUE_SORT: 'sort',
  SQUEUE_STATES: 'states',
  SQUEUE_USERS: 'user',
};

export const squeue: SlurmCommand = {
  usage: 'squeue [OPTIONS]',
  options: `A|account= r|array array-unique o|format= O|Format= i|iterate= j|jobs? L|licenses= l|long me n|name=
    noconvert w|nodelist= h|noheader p|partition= q|qos= R|reservation= S|sort= start s|steps? t|states= u|user= users=
    only-job-state ${DOCUMENT_OPTIONS} M|clusters=`,
  ignored: {
    'a|all hide': NO_HIDDEN_PARTITIONS,
    'federation local sibling': NO_FEDERATION,
    'P|priority': 'a job is in one partition',
    'v|verbose': NO_DEBUG_OUTPUT,
  },
  run(call, commandLine, operands) {
    const options = addVariables(call, commandLine, optionsByVariable);
    return printListing(call, options, () => list(call, options, operands));
  },
};

async function list(
  call: SlurmContext,
  options: Options,
  operands: readonly string[],
): Promise<string[]> {
  const { cluster } = await call.connect();
  const fields = createQueueFields(
    cluster,
    options.has('noconvert') ? (memMiB) => `${memMiB}M` : formatSlurmMemory,
  );
  if (options.has('steps'))
    return listSteps(call, options, operands, createStepQueueFields(fields));
  const format = parseFormat(
    fields,
    options,
    formats[options.last('long', 'start')?.name ?? 'usual']!,
  );
  const order = parseOrder(
    fields,
    options.list('sort') ?? (options.has('start') ? ['S'] : ['P', 't', '-p']),
  );
  const taskFields = listTaskFields([...listFields(format), ...order.map(({ field }) => field)]);
  const jobs = await selectJobs(call, options, operands, (query) =>
    taskFields === undefined || wantsDocument(options)
      ? findJobs(call, query)
      : // For the columns that have declared these fields, the jobs are complete.
        (findProjectedJobs(call, query, taskFields) as Promise<Job[]>),
  );
  if (
    wantsDocument(options) ||
    listFields(format).some(([, name]) => /^(Reason|Dependency)/.test(name))
  )
    await explainWaiting(call, jobs);
  return wantsDocument(options)
    ? formatDocument(options, 'controller', {
        jobs: jobs.map((job) => describeQueuedJob(job, cluster)),
      })
    : formatRows(format, sortRows(order, jobs), options);
}

async function listSteps(
  call: SlurmContext,
  options: Options,
  operands: readonly string[],
  fields: readonly Field<JobStep>[],
): Promise<string[]> {
  if (wantsDocument(options)) failUsage('--steps has no JSON or YAML form; use sacct --json');
  const format = parseFormat(fields, options, formats.steps!);
  const order = parseOrder(fields, options.list('sort') ?? ['P', 'i']);
  const named = splitIds([...options.list('steps')!, ...operands]).map(parseStepId);
  const jobs = await selectJobs(
    call,
    options,
    named.map(({ job }) => job),
    (query) => findJobs(call, query),
  );
  const isNamed = (row: JobStep) =>
    named.every(({ step }) => step === undefined) ||
    named.some(
      ({ job, step = String(row.step) }) => step === String(row.step) && isNamedBy(row.job, job),
    );
  const steps = (await listRunningSteps(call, jobs)).filter(isNamed);
  return formatRows(format, sortRows(order, steps), options);
}

async function selectJobs<Row extends JobWith>(
  call: SlurmContext,
  options: Options,
  operands: readonly string[],
  find: (query: JobQuery) => Promise<Row[]>,
): Promise<Row[]> {
  const matches = createJobFilter(options);
  const named = parseJobIds([...(options.list('jobs') ?? []), ...operands]);
  const ids = named.length > 0 ? named : undefined;
  const includesEnded = options.has('states') || wantsDocument(options);
  const found = await find({
    ids,
    names: options.list('name'),
    expandsArrays: options.has('array') || options.has('array-unique'),
    ...(includesEnded && { sinceMs: await readOldestEndMs(call, ids) }),
  });
  // Tools that poll with --only-job-state expect no output for a job that has been forgotten.
  const mustExist = ids?.length === 1 && !options.last('only-job-state', 'steps');
  if (mustExist && found.length === 0 && !(await isRemembered(call, ids[0]!)))
    throw new JobLookupError('Invalid job id specified');
  // No job has a licence or a reservation.
  if (options.last('licenses', 'reservation')) return [];
  const { owner } = await call.connect();
  const wantsPending = options.has('start') && !options.has('states');
  return found.filter((job) => matches(job, owner) && (!wantsPending || job.state === 'PENDING'));
}
