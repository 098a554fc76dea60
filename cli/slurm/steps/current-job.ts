/**
 * Describes the job that this process runs in, from the agent's environment variables and the
 * prologue's files.
 */
import { createHmac } from 'node:crypto';
import { readFileSync } from 'node:fs';
import { join } from 'node:path';
import { anyText, parseChecked, record } from '#protocol/core/checks.ts';
import { MesozooError } from '#protocol/core/errors.ts';
import { JOB_DIRECTORY_VARIABLE, JOB_INFO_FILE, type JobInfo } from '../prologue.ts';

export type Environment = Readonly<Record<string, string | undefined>>;

export interface CurrentJob extends JobInfo {
  readonly directory: string;
  readonly taskId: string;
  /** SLURM_JOB_ID, which the script may have unset. */
  readonly id: string;
  readonly number: number;
  /** The array index, if the job is an array element. */
  readonly index: number | undefined;
  readonly elementNumber?: number | undefined;
  /** The node names. */
  readonly hostnames: readonly string[];
  /** The host of each node. Several nodes may share one. */
  readonly hosts: readonly string[];
  /**
   * The port range of each node, such as `31000-31003`. Set if the nodes connect directly
   * (direct.ts).
   */
  readonly directPorts: readonly string[] | undefined;
  /** The index of the node that this process runs on. */
  readonly node: number;
}

const jobInfo = record({ secret: anyText, variables: record({}) });

/** Throws NO_FILE if the job's script has overwritten the prologue's file. */
export function readCurrentJob(env: Environment): CurrentJob {
  const directory = env[JOB_DIRECTORY_VARIABLE]!;
  const path = join(directory, JOB_INFO_FILE);
  const info = parseChecked(readFileSync(path, 'utf8'), jobInfo) as JobInfo | undefined;
  if (info === undefined)
    throw new MesozooError('NO_FILE', `${path} is damaged: submit the job again`);
  const hosts = (env.MESOZOO_HOSTS ?? env.HOSTNAME ?? '').split(',');
  return {
    ...info,
    ...(env.MESOZOO_CHANGED_MEM && {
      memMiBPerNode: Number(env.MESOZOO_CHANGED_MEM),
      variables: { ...info.variables, SLURM_MEM_PER_NODE: env.MESOZOO_CHANGED_MEM },
    }),
    ...(env.MESOZOO_CHANGED_CPUS && { cpusPerNode: Math.ceil(Number(env.MESOZOO_CHANGED_CPUS)) }),
    directory,
    taskId: env.MESOZOO_TASK_ID!,
    id: env.MESOZOO_ELEMENT_NUMBER || env.MESOZOO_TASK_NUMBER!,
    number: Number(env.MESOZOO_TASK_NUMBER),
    index: env.MESOZOO_INDEX === undefined ? undefined : Number(env.MESOZOO_INDEX),
    elementNumber: Number(env.MESOZOO_ELEMENT_NUMBER) || undefined,
    hostnames: env.MESOZOO_NODES?.split(',') ?? hosts,
    hosts,
    directPorts: env.MESOZOO_RANK_PORTS?.split(';'),
    node: Number(env.MESOZOO_RANK ?? 0),
  };
}

/**
 * Derives a token from the job's secret. A token for one purpose reveals nothing about those for
 * others.
 */
export function deriveToken({ secret, taskId }: CurrentJob, purpose: string): string {
  return createHmac('sha256', secret).update(`${taskId} ${purpose}`).digest('hex');
}
