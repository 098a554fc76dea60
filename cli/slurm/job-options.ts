/**
 * Job options, which come from the command line of sbatch or srun, from SBATCH_* variables and from
 * #SBATCH lines.
 */
import { limits } from '#protocol/core/limits.ts';
import { COMMENT_LINES, decodeText, decodeVerbatim } from '#runtime/basics/user-text.ts';
import { readInputSync } from '../core/bounded-input.ts';
import { failUsage, NO_DEBUG_OUTPUT, type SlurmContext } from './command.ts';
import { type Option, type Options, readOptions, type Syntax } from './getopt.ts';

export const JOB_OPTIONS = `A|account= b|begin= D|chdir= comment= C|constraint= c|cpus-per-task= cpus-per-gpu= deadline=
  d|dependency= e|error= x|exclude= exclusive? export= G|gpus= gpus-per-node= gpus-per-task= gres= H|hold i|input=
  J|job-name= mem= mem-per-cpu= mem-per-gpu= mincpus= nice? w|nodelist= N|nodes= n|ntasks= ntasks-per-node=
  tasks-per-node= open-mode= o|output= O|overcommit p|partition= priority= Q|quiet signal= test-only t|time= time-min= tmp= wckey=
  M|clusters= cluster= F|nodefile= ntasks-per-gpu= k|no-kill? m|distribution= gpu-bind= propagate?`;

/** A job computes the same without these. An option that could change a result is refused. */
export const IGNORED_JOB_OPTIONS: Syntax['ignored'] = {
  'acctg-freq= profile=': 'usage is sampled at one rate, and there are no profiles',
  'contiguous network= prefer= spread-job switches=':
    'they choose between suitable nodes, for speed',
  'cpu-freq= gpu-freq= power=': 'clock rates and power affect only speed',
  'delay-boot=': 'agents do not reboot their hosts',
  'gres-flags= hint= mem-bind= ntasks-per-core= ntasks-per-socket= threads-per-core=':
    'the kernel places tasks on cores and memory, which affects only speed',
  'mail-type= mail-user=': 'no mail is sent',
  's|oversubscribe': 'it allows other jobs on the same CPUs, and does not require them',
  'q|qos=': 'it is only displayed; limits and priorities belong to the partition',
  'use-min-nodes': 'a job always gets the fewest nodes that can hold it',
  'v|verbose': NO_DEBUG_OUTPUT,
};

/** For the commands that take this option: sbatch and salloc. */
export const WAITS_FOR_ALL_NODES = { 'wait-all-nodes=': "a job's nodes always start together" };

export const REFUSED_JOB_OPTIONS: Syntax['refused'] = {
  'bb= bbf=': 'there are no burst buffers; copy the files in the script',
  'cluster-constraint=': 'there is no federation; choose a cluster with mesozoo context',
  'container=': 'run an image with mesozoo submit --image',
  'S|core-spec= thread-spec=': "no cores are set aside per job; lower the agent's --cpus",
  'cores-per-socket= B|extra-node-info= gpus-per-socket= sockets-per-node=':
    'agents report no sockets; use --ntasks-per-node, --cpus-per-task and --gpus-per-node',
  'gid= uid=': "a job runs under its owner's account; submit it as that user",
  'L|licenses=': 'there are no licenses; give the agents a custom resource, and use --gres',
  'mcs-label=': 'there are no security labels; use --exclusive',
  reboot: 'agents do not reboot their hosts',
  'reservation=': 'there are no advance reservations; use a --partition that has a guarantee',
};

/** Ignored options that request the default behaviour, and so need no warning. */
const DEFAULT_BEHAVIOUR =
  /^(cpu.bind=(q|quiet|no|none)|mail-type=none|(disable-status|quit-on-interrupt|use-min-nodes|wait-all-nodes)=.*)$/i;

/** The words of which the values of these options consist. */
const keywordsByOption: Readonly<Record<string, string>> = {
  exclusive: 'user mcs',
  'gres-flags': 'disable-binding enforce-binding',
  hint: 'compute_bound memory_bound multithread nomultithread',
  'mail-type': `none begin end fail requeue all invalid_depend stage_out time_limit time_limit_90 time_limit_80
    time_limit_50 array_tasks`,
  'wait-all-nodes': '0 1',
};

/** The options whose variable is their name in capitals: SBATCH_JOB_NAME for --job-name. */
const NAMED_VARIABLES = `account acctg-freq batch clusters constraint container core-spec cpus-per-gpu delay-boot
  distribution error export gpus gpus-per-node gpus-per-task gpu-bind gpu-freq gres gres-flags hint input job-name
  mem-bind mem-per-cpu mem-per-gpu network open-mode output partition power profile qos reservation signal
  threads-per-core thread-spec wait-all-nodes wckey`;
/** Likewise, for options without a value. */
const FLAG_VARIABLES = `exclusive get-user-env ignore-pbs no-kill no-requeue overcommit requeue spread-job
  use-min-nodes wait`;
const optionsByVariable = {
  ARRAY_INX: 'array',
  BURST_BUFFER: 'bb',
  MEM_PER_NODE: 'mem',
  REQ_SWITCH: 'switches',
  TIMELIMIT: 'time',
};

/** Reads the SBATCH_* variables and SLURM_CLUSTERS. Throws BAD_ARGUMENT. */
export function readOptionVariables(
  env: SlurmContext['platform']['env'],
  syntax: Syntax,
): readonly Option[] {
  const toEntries = (names: string) =>
    names.split(/\s+/).map((name) => [name.toUpperCase().replaceAll('-', '_'), name] as const);
  const valued = [...toEntries(NAMED_VARIABLES), ...Object.entries(optionsByVariable)].flatMap(
    ([variable, name]) =>
      env[`SBATCH_${variable}`] ? `--${name}=${env[`SBATCH_${variable}`]}` : [],
  );
  const flags = toEntries(FLAG_VARIABLES).flatMap(([variable, name]) =>
    /^(0|no|off)$/i.test(env[`SBATCH_${variable}`] ?? 'no') ? [] : `--${name}`,
  );
  const clusters = env.SLURM_CLUSTERS ? [`--clusters=${env.SLURM_CLUSTERS}`] : [];
  return readOptions([...clusters, ...valued, ...flags], syntax).options.all;
}

/** Parses the #SBATCH lines before the script's first command. Throws BAD_ARGUMENT. */
export function parseDirectives(script: string, syntax: Syntax): readonly Option[] {
  // As in Slurm, the lines form one command line, so a value may be on the line after its option.
  const words = listDirectives(script, '#SBATCH').flatMap(splitWords);
  const { options, operands } = readOptions(words, syntax);
  refuseHeterogeneousJob(operands);
  if (operands.length > 0) failUsage(`Invalid directive found in batch script: ${operands[0]}`);
  return options.all;
}

/** Returns what follows `prefix` in the comments before the script's first command. */
export function listDirectives(script: string, prefix: string): string[] {
  const lines = script.split('\n');
  const end = lines.findIndex((line) => !/^\s*(#|$)/.test(line));
  return lines
    .slice(0, end < 0 ? undefined : end)
    .flatMap((line) => (line.startsWith(prefix) ? line.slice(prefix.length) : []));
}

/** Throws BAD_ARGUMENT if the first operand starts a further component of the job. */
export function refuseHeterogeneousJob([operand = '']: readonly string[]): void {
  if (/^(hetjob|packjob|:)$/i.test(operand))
    failUsage(
      `heterogeneous jobs ("${operand}") are not supported: all nodes of a job get the same resources; request those of the largest component, or submit one job for each`,
    );
}

/** Reads the file that an option names. Throws BAD_ARGUMENT. */
export function readOptionFile({ name, value }: Option): string {
  try {
    const file = name === 'export-file' && /^\d+$/.test(value) ? Number(value) : value;
    const bytes = readInputSync(file, { bytesMax: limits.documentBytes, remedy: 'shorten it' });
    // NUL separates the variables of that file, and their values may have any line ends.
    return name === 'export-file'
      ? decodeVerbatim(bytes, value, /\0/g)
      : decodeText(bytes, value, COMMENT_LINES);
  } catch (error) {
    return failUsage(`Invalid --${name} specification: ${(error as Error).message}`);
  }
}

/** Returns the variables of `--export-file`. Throws BAD_ARGUMENT, which quotes no value. */
export function readExportFile(option: Option): (readonly [name: string, value: string])[] {
  const text = readOptionFile(option);
  const refuse = (cause: string) =>
    failUsage(
      `Invalid --export-file specification: ${option.value}: ${cause}; write NAME=VALUE and a NUL for each variable, in UTF-8, as "env -0" does`,
    );
  // Slurm would take all lines for the value of the first variable.
  if (!text.includes('\0') && /[\r\n]\s*(export )?\w+ *=/.test(text))
    refuse('line ends do not separate variables');
  const entries = text.split('\0').filter((entry) => entry.trim() !== '');
  return entries.map((entry, index) => {
    const [, name, value] = /^([^=\s\p{Cc}]+)=(.*)$/su.exec(entry) ?? [];
    return name === undefined
      ? refuse(`entry ${index + 1} does not begin with NAME=`)
      : [name, value!];
  });
}

/** Splits words with shell quoting but without expansion. `#` starts a comment. */
function splitWords(text: string): string[] {
  const words: string[] = [];
  for (const [word] of text.matchAll(/(?:"[^"]*"|'[^']*'|\\.|[^\s#"'])+|\S/g)) {
    if (word === '#') break;
    if (word === '"' || word === "'") failUsage(`Unmatched ${word} in #SBATCH${text}`);
    words.push(word.replace(/"([^"]*)"|'([^']*)'|\\(.)/g, '$1$2$3'));
  }
  return words;
}

/** Throws BAD_ARGUMENT for a misspelt keyword, even in an option that has no effect. */
export function warnAboutIgnored(call: SlurmContext, options: Options): void {
  for (const [name, text] of Object.entries(keywordsByOption)) {
    const keywords = text.split(/\s+/);
    const unknown = options.list(name)?.find((word) => !keywords.includes(word.toLowerCase()));
    if (unknown !== undefined)
      failUsage(`Invalid --${name} specification "${unknown}": expected ${keywords.join(', ')}`);
  }
  const names = options.all
    .filter(
      ({ name, value, isIgnored }) => isIgnored && !DEFAULT_BEHAVIOUR.test(`${name}=${value}`),
    )
    .map(({ name }) => `--${name}`);
  if (names.length > 0)
    call.report(
      `warning: ignored, because mesozoo does not support them: ${[...new Set(names)].join(', ')}`,
    );
}
