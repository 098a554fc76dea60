/** scontrol(1): shows jobs, nodes and settings; holds, releases, requeues and changes jobs. */

import { limits } from '#protocol/core/limits.ts';
import { waitForFlush } from '../../core/context.ts';
import { sanitize } from '../../format/sanitize.ts';
import { matchesNodeName } from '../allocation.ts';
import {
  failUsage,
  JobLookupError,
  NO_DEBUG_OUTPUT,
  NO_HIDDEN_PARTITIONS,
  requestTask,
  SLURM_VERSION,
  type SlurmCommand,
  type SlurmContext,
} from '../command.ts';
import { writeBatchScript } from '../control/batch-script.ts';
import { findTargets } from '../control/targets.ts';
import { updateJobs } from '../control/update.ts';
import { namesNodes, updateNodes } from '../control/update-nodes.ts';
import {
  type Description,
  describeJob,
  describeNode,
  describePartition,
} from '../fields/descriptions.ts';
import { describeStep } from '../fields/step-fields.ts';
import type { Options } from '../getopt.ts';
import { MIN_JOB_AGE_SECONDS, readOldestEndMs } from '../job-age.ts';
import { findJobBatches, findJobs, findJobsStrictly, parseJobIds } from '../jobs.ts';
import { listNodes, listPartitions, readRoleSettings } from '../nodes.ts';
import { findRunningSteps, listRunningSteps } from '../records/job-steps.ts';
import { KILL_WAIT_SECONDS } from '../request/submission.ts';
import { compareHosts, formatHostList, formatSlurmTime, hostList } from '../values.ts';
import { explainWaiting } from '../waiting.ts';

export const scontrol: SlurmCommand = {
  usage: `scontrol show job|step|node|partition|hostnames|config [NAME]
       scontrol hold|release|requeue|requeuehold|suspend|resume JOB...
       scontrol write batch_script JOB [FILE]
       scontrol update JobId=JOB NAME=VALUE...
       scontrol update NodeName=NODES State=DRAIN|RESUME [Reason=TEXT]
       scontrol ping`,
  options: 'o|oneliner M|clusters=',
  ignored: {
    'a|all': NO_HIDDEN_PARTITIONS,
    'd|details': 'there are no further details',
    'Q|quiet v|verbose': NO_DEBUG_OUTPUT,
  },
  async run(call, options, [input = '', ...words]) {
    const verb = input.toLowerCase().replace('uhold', 'hold');
    if (verb === 'show') call.print(await show(call, options, words));
    else if (verb === 'update' && namesNodes(words)) await updateNodes(call, words);
    else if (verb === 'update') await updateJobs(call, words);
    else if (verb === 'write') await writeBatchScript(call, words);
    else if (verb === 'suspend' || verb === 'resume')
      await suspend(call, words, verb === 'suspend');
    else if (verb === 'requeue' || verb === 'requeuehold')
      await requeue(call, words, verb === 'requeuehold');
    else if (verb === 'hold' || verb === 'release')
      for (const { taskId } of await findTargets(call, words))
        await requestTask(call, `task.${verb}`, {
          taskId,
          ...(/^uhold$/i.test(input) && { ownerMayRelease: true }),
        });
    else if (verb === 'ping') {
      await listPartitions(call);
      call.print([`Slurmctld(primary) at ${(await call.connect()).cluster} is UP`]);
    } else
      failUsage(
        `invalid keyword "${input}"; supported: show, hold, release, requeue, requeuehold, suspend, resume, update, write and ping`,
      );
  },
};

async function requeue(call: SlurmContext, words: readonly string[], held: boolean): Promise<void> {
  const ids = parseJobIds(words);
  const { env } = call.platform;
  const ownIds = [env.SLURM_JOB_ID, `${env.SLURM_ARRAY_JOB_ID}_${env.SLURM_ARRAY_TASK_ID}`];
  // A job that requeues itself does so after its warning, and is about to be killed. It cannot wait
  // long for a login.
  await call.connect({ isUrgent: ownIds.includes(words.join()) });
  const jobs = await findJobsStrictly(call, { ids, sinceMs: 0 });
  if (jobs.length === 0) failUsage('Invalid job id specified');
  const pinned = jobs.find(({ task }) => task.request.requeue === false);
  if (pinned !== undefined)
    failUsage(
      `Requested operation is presently disabled for job ${pinned.id}, which has --no-requeue; scontrol update JobId=${pinned.id} Requeue=1 allows it`,
    );
  // Ignore signals from here on: a job that requeues itself gets SIGTERM, and submitit would treat
  // this process's death as a failure.
  call.platform.onInterrupt(() => undefined);
  for (const { task, attempt, hasEnded } of jobs) {
    const { taskId } = task;
    // A requeue normally ends the wait for an unreachable agent. A job that requeues itself does
    // not know whether its ranks there have ended, and they could run beside its next attempt.
    const waitsForAgents =
      taskId === env.MESOZOO_TASK_ID &&
      [task, ...(attempt?.ranks ?? [])].some(({ state }) => state === 'TASK_UNREACHABLE');
    const request = { taskId, held, evenIfEnded: true, waitsForAgents };
    // A pending job is in the queue already, and needs a request only to be held. A row whose task
    // is an array stands for elements that have never run.
    if (task.array === undefined && (held || hasEnded || attempt !== undefined))
      await requestTask(call, 'task.requeue', request);
  }
  // Array elements that were cancelled before they became tasks have only their array's task.
  const uncreated = jobs.find(({ task, hasEnded }) => hasEnded && task.array !== undefined);
  if (uncreated !== undefined)
    failUsage(
      `job ${uncreated.id} was cancelled before it was queued; to run it, use mesozoo retry`,
    );
}

async function suspend(
  call: SlurmContext,
  words: readonly string[],
  suspended: boolean,
): Promise<void> {
  const targets = await findTargets(call, words);
  for (const { job } of targets) {
    if (job.state === 'PENDING') failUsage(`Job is pending execution for job ${job.id}`);
    if (!suspended && job.state === 'RUNNING' && job.task.array === undefined)
      failUsage(`Job is not suspended for job ${job.id}`);
  }
  for (const { taskId } of targets) await requestTask(call, 'task.suspend', { taskId, suspended });
}

async function show(
  call: SlurmContext,
  options: Options,
  words: readonly string[],
): Promise<string[]> {
  const [entity = '', name] = words.flatMap((word) => word.split('='));
  const is = (...names: string[]) =>
    entity.length > 2 && names.some((each) => each.startsWith(entity.toLowerCase()));
  const lines = (all: readonly Description[]) => {
    if (all.length === 0 && name !== undefined) failUsage(`${entity} ${name} not found`);
    return all.map((description) => formatDescription(description, options));
  };
  if (is('hostnames')) return expandHosts(name ?? call.platform.env.SLURM_JOB_NODELIST);
  if (is('hostlist')) return [formatHostList(expandHosts(name))];
  if (is('hostlistsorted')) return [formatHostList(expandHosts(name).sort(compareHosts))];
  if (is('configuration')) return describeConfiguration((await call.connect()).cluster);
  if (is('nodes')) return lines(await describeNodes(call, name));
  if (is('partitions')) return lines(await describePartitions(call, name));
  if (is('steps')) {
    const steps = name
      ? findRunningSteps(call, [name])
      : listRunningSteps(call, await findJobs(call, {}));
    return lines((await steps).map(describeStep));
  }
  if (!is('jobs', 'jobid'))
    failUsage(
      `invalid entity "${entity}"; supported: job, step, node, partition, hostnames and config`,
    );
  if (name === undefined)
    return (await printAllJobs(call, options)) ? [] : ['No jobs in the system'];
  const ids = parseJobIds([name]);
  const jobs = await findJobsStrictly(call, { ids, sinceMs: await readOldestEndMs(call, ids) });
  if (jobs.length === 0) throw new JobLookupError('Invalid job id specified');
  await explainWaiting(call, jobs);
  return lines(jobs.map(describeJob));
}

/** Holds one batch of jobs at a time. Returns whether there was any job. */
async function printAllJobs(call: SlurmContext, options: Options): Promise<boolean> {
  const query = { sinceMs: await readOldestEndMs(call, undefined) };
  let hasJobs = false;
  let explained = 0;
  for await (const jobs of findJobBatches(call, query, {})) {
    hasJobs ||= jobs.length > 0;
    explained += await explainWaiting(call, jobs, explained);
    call.print(jobs.map((job) => formatDescription(describeJob(job), options)));
    await waitForFlush(call.platform.stdout);
  }
  return hasJobs;
}

function formatDescription(description: Description, options: Options): string {
  const parts = description.map((line) =>
    Object.entries(line)
      .map(([key, value]) => sanitize(`${key}=${value ?? '(null)'}`))
      .join(' '),
  );
  return options.has('oneliner') ? parts.join(' ') : `${parts.join('\n   ')}\n`;
}

function expandHosts(text: string | undefined): string[] {
  return (text && hostList.read(text)) || failUsage(`expected ${hostList.expected}`);
}

function describeConfiguration(cluster: string): string[] {
  const settings = {
    ClusterName: cluster,
    DefMemPerNode: 'UNLIMITED',
    DependencyParameters: 'kill_invalid_depend',
    KillWait: `${KILL_WAIT_SECONDS} sec`,
    MaxArraySize: limits.arrayElements,
    MinJobAge: `${MIN_JOB_AGE_SECONDS} sec`,
    MpiDefault: 'none',
    SLURM_VERSION,
  };
  return [
    `Configuration data as of ${formatSlurmTime(Date.now())}`,
    ...Object.entries(settings).map(([name, value]) => `${name.padEnd(23)} = ${value}`),
  ];
}

async function describeNodes(call: SlurmContext, name: string | undefined): Promise<Description[]> {
  const hosts = name === undefined ? undefined : expandHosts(name);
  const partitions = await listPartitions(call);
  return (await listNodes(call))
    .filter((node) => hosts?.some((host) => matchesNodeName(node, host)) ?? true)
    .map((node) => describeNode(node, partitions));
}

async function describePartitions(
  call: SlurmContext,
  name: string | undefined,
): Promise<Description[]> {
  const nodes = await listNodes(call);
  const partitions = await listPartitions(call, name === undefined ? undefined : [name]);
  const getSettings = await readRoleSettings(call);
  return partitions.map((partition) => describePartition(partition, nodes, getSettings));
}
