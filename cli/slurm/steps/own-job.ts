/** The job that this process runs in, from what its agent and its prologue have left. */
import { createHmac } from 'node:crypto';
import { readFileSync } from 'node:fs';
import { join } from 'node:path';
import { FACTS_FILE, JOB_DIRECTORY_VARIABLE, type JobFacts } from '../prologue.ts';

export type Environment = Readonly<Record<string, string | undefined>>;

export interface OwnJob extends JobFacts {
  readonly directory: string;
  readonly taskId: string;
  readonly number: number;
  /** Of an element of an array. */
  readonly index: number | undefined;
  /** By node. */
  readonly hostnames: readonly string[];
  /** By node, as `31000-31003`, where the nodes reach each other over the network (direct.ts). */
  readonly directPorts: readonly string[] | undefined;
  /** The one that this process is on. */
  readonly node: number;
}

export function ownJob(env: Environment): OwnJob {
  const directory = env[JOB_DIRECTORY_VARIABLE]!;
  return {
    ...(JSON.parse(readFileSync(join(directory, FACTS_FILE), 'utf8')) as JobFacts),
    directory,
    taskId: env.MESOZOO_TASK_ID!,
    number: Number(env.MESOZOO_TASK_NUMBER),
    index: env.MESOZOO_INDEX === undefined ? undefined : Number(env.MESOZOO_INDEX),
    hostnames: (env.MESOZOO_HOSTS ?? env.HOSTNAME ?? '').split(','),
    directPorts: env.MESOZOO_PART_PORTS?.split(';'),
    node: Number(env.MESOZOO_RANK ?? 0),
  };
}

/** A word that only this job can know, and that tells nothing of those for other purposes. */
export function tokenOf({ secret, taskId }: OwnJob, purpose: string): string {
  return createHmac('sha256', secret).update(`${taskId} ${purpose}`).digest('hex');
}
