/** sbatch(1): submits a script. */

import { basename, resolve } from 'node:path';
import { limits } from '#protocol/core/limits.ts';
import { fillPattern } from '#protocol/tasks/spec/file-patterns.ts';
import type { SubmitInput } from '#protocol/tasks/task-request.ts';
import type { TaskView } from '#protocol/tasks/task-views.ts';
import { decodeText } from '#runtime/basics/user-text.ts';
import { readInput } from '../../core/bounded-input.ts';
import { findScriptDefect } from '../../tasks/options/script-check.ts';
import { followTask } from '../../tasks/stream.ts';
import { taskToExitCode } from '../../tasks/task-end.ts';
import { failUsage, type SlurmCommand, type SlurmContext } from '../command.ts';
import { Options, type Reader } from '../getopt.ts';
import {
  IGNORED_JOB_OPTIONS,
  JOB_OPTIONS,
  listDirectives,
  parseDirectives,
  REFUSED_JOB_OPTIONS,
  readOptionVariables,
  refuseHeterogeneousJob,
  WAITS_FOR_ALL_NODES,
  warnAboutIgnored,
} from '../job-options.ts';
import { findJobs } from '../jobs.ts';
import { submitJob } from '../request/submission.ts';
import { arrayIndices } from '../values.ts';

export const sbatch: SlurmCommand = {
  usage: 'sbatch [OPTIONS] [SCRIPT [ARGUMENTS]]',
  options: `${JOB_OPTIONS} a|array= no-requeue requeue parsable W|wait wrap= export-file= ignore-pbs
    kill-on-invalid-dep= get-user-env?`,
  ignored: { ...IGNORED_JOB_OPTIONS, ...WAITS_FOR_ALL_NODES },
  refused: { ...REFUSED_JOB_OPTIONS, 'batch=': 'use --constraint, which applies to all nodes' },
  endsAtOperand: true,
  async run(call, commandLine, [path, ...words]) {
    refuseHeterogeneousJob([path ?? '']);
    const script = await readScript(call, commandLine.get('wrap'), path);
    // The script runs byte for byte, so only its directives must be text, without their comments.
    const text = decodeText(script, path ?? 'stdin', /^(?!#SBATCH).*|[ \t]#[^'"\n]*$/gm);
    const directives = commandLine.has('wrap') ? [] : parseDirectives(text, sbatch);
    const variables = readOptionVariables(call.platform.env, sbatch);
    const options = new Options([...directives, ...variables, ...commandLine.all]);
    const given = new Options([...directives, ...commandLine.all]);
    if (['mem', 'mem-per-cpu', 'mem-per-gpu'].filter((each) => given.has(each)).length > 1)
      failUsage('--mem, --mem-per-cpu, and --mem-per-gpu are mutually exclusive.');
    if (!options.has('ignore-pbs')) checkForeignDirectives(call, text);
    if (options.read('kill-on-invalid-dep', yesOrNo) === 'no')
      failUsage(
        "option '--kill-on-invalid-dep=no' is not supported: a job whose dependency has failed is always cancelled; remove the option, and submit the job again after you have requeued its dependency",
      );
    warnAboutIgnored(call, options);
    const name =
      options.get('job-name') || basename(path ?? (commandLine.has('wrap') ? 'wrap' : 'sbatch'));
    const command = path === undefined ? '(null)' : resolve(path);
    const task = await submitJob(call, {
      kind: 'batch',
      name,
      options,
      script,
      words,
      command,
      fields: buildFields(options, name),
    });
    // With --test-only, `submitJob` has only reported when the job would start.
    if (task === undefined) return 0;
    if (options.has('parsable')) call.print([String(task.number)]);
    else if (!options.has('quiet')) call.print([`Submitted batch job ${task.number}`]);
    return options.has('wait') ? waitForJob(call, task) : 0;
  },
};

const yesOrNo: Reader<string> = {
  expected: 'yes or no',
  read: (text) => /^(yes|no)$/.exec(text.toLowerCase())?.[0],
};

async function readScript(
  { platform }: SlurmContext,
  wrap: string | undefined,
  path: string | undefined,
): Promise<Buffer> {
  if (wrap !== undefined && path !== undefined)
    failUsage('Script arguments not permitted with --wrap option');
  if (wrap !== undefined) return Buffer.from(`#!/bin/sh\n${wrap}\n`);
  const file = path === undefined || path === '/dev/stdin' ? '-' : path.replace(/^-$/, './-');
  const limit = {
    bytesMax: limits.submissionBytes,
    remedy: 'move its data to a shared file system',
  };
  const script = await readInput(platform, file, limit).catch(({ cause, message }: Error) =>
    failUsage(cause ? `Unable to open file ${path}: ${(cause as Error).message}` : message),
  );
  if (script.length === 0) failUsage('Batch script is empty!');
  if (script.toString('latin1', 0, 2) !== '#!') {
    const defect = findScriptDefect(script.toString('latin1', 0, 4));
    failUsage(
      defect === undefined
        ? 'This does not look like a batch script. The first line must start with #! followed by the path to an interpreter. For instance: #!/bin/sh'
        : `${path ?? 'The batch script'} ${defect}`,
    );
  }
  if (/^[^\n]*\r[^\n]/.test(script.toString('latin1')))
    failUsage('Batch script contains old Mac line breaks (\\r): convert it with mac2unix');
  if (script.includes('\r\n'))
    failUsage(
      'Batch script contains DOS line breaks (\\r\\n) instead of expected UNIX line breaks (\\n).',
    );
  return script;
}

/** Slurm would translate these. A script that also has #SBATCH lines is written for both systems. */
function checkForeignDirectives(call: SlurmContext, script: string): void {
  const prefix = ['#PBS ', '#BSUB '].find((each) => listDirectives(script, each).length > 0);
  if (prefix === undefined) return;
  const text = `${prefix}lines are not translated: write #SBATCH lines, or add --ignore-pbs`;
  if (listDirectives(script, '#SBATCH').length === 0) failUsage(text);
  call.report(`warning: ${text}`);
}

function buildFields(options: Options, name: string): Partial<SubmitInput> {
  const array = options.read('array', arrayIndices);
  const mode = options.get('open-mode') ?? 'truncate';
  const requeue = options.last('requeue', 'no-requeue');
  if (mode !== 'append' && mode !== 'truncate') failUsage('--open-mode must be append or truncate');
  // Expand these here: the cluster would substitute the sanitized task name, and create one file
  // per node.
  const file = (pattern: string) =>
    fillPattern(pattern, { x: name.replaceAll('%', '%%'), t: 0, n: 0 });
  return {
    ...(array && { array: { ...array, numbered: true } }),
    ...(requeue && { requeue: requeue.name === 'requeue' }),
    output: {
      stdout: file(options.get('output') ?? (array ? 'slurm-%A_%a.out' : 'slurm-%j.out')),
      reportsEnd: true,
      ...(options.has('error') && { stderr: file(options.get('error')!) }),
      // Array elements that share a file append to it, unless --open-mode is set.
      ...((options.has('open-mode') || !array) && { append: mode === 'append' }),
    },
  };
}

/**
 * Waits for the job and returns its exit code; for an array, the highest exit code of its elements.
 */
async function waitForJob(call: SlurmContext, { taskId, number }: TaskView): Promise<number> {
  const ended = await followTask(await call.connect(), taskId, { streams: [], untilEnd: true }, {});
  const exitCode = toExitCode(ended);
  if (ended.array === undefined || exitCode === 0) return exitCode;
  const jobs = await findJobs(call, { ids: [{ number }], sinceMs: 0 });
  return jobs.reduce((highest, { task }) => Math.max(highest, toExitCode(task)), exitCode);
}

/** As in Slurm, a job that a signal ended gives 1. */
function toExitCode(task: TaskView): number {
  return task.signal === undefined ? taskToExitCode(task) : 1;
}
