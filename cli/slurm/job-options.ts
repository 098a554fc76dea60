/**
 * Job options, which come from the command line of sbatch or srun, from SBATCH_* variables and from
 * #SBATCH lines.
 */
import { failUsage, type SlurmContext } from './command.ts';
import { type Option, type Options, readOptions, type Syntax } from './getopt.ts';

export const JOB_OPTIONS = `A|account= b|begin= D|chdir= comment= C|constraint= c|cpus-per-task= cpus-per-gpu= deadline=
  d|dependency= e|error= x|exclude= exclusive? export= G|gpus= gpus-per-node= gpus-per-task= gres= H|hold i|input=
  J|job-name= mem= mem-per-cpu= mem-per-gpu= mincpus= nice? w|nodelist= N|nodes= n|ntasks= ntasks-per-node=
  tasks-per-node= open-mode= o|output= O|overcommit p|partition= priority= Q|quiet signal= test-only t|time= tmp= wckey=`;

export const IGNORED_JOB_OPTIONS = `acctg-freq= bb= bbf= cluster-constraint= M|clusters= container= contiguous
  S|core-spec= cores-per-socket= cpu-freq= delay-boot= m|distribution= B|extra-node-info= gid= gpu-bind= gpu-freq=
  gpus-per-socket= gres-flags= hint= L|licenses= mail-type= mail-user= mcs-label= mem-bind= network= k|no-kill?
  F|nodefile= ntasks-per-core= ntasks-per-gpu= ntasks-per-socket= s|oversubscribe power= prefer= profile= propagate?
  q|qos= reboot reservation= sockets-per-node= spread-job switches= thread-spec= threads-per-core= time-min= uid=
  use-min-nodes v|verbose`;

/** Ignored options that request the default behaviour, and so need no warning. */
const DEFAULT_BEHAVIOUR =
  /^(cpu.bind=(q|quiet|no|none)|mpi=none|kill-on-invalid-dep=yes|mail-type=none)$/i;

/** Keyed by the variable's name without the `SBATCH_` prefix. */
const optionsByVariable = {
  ACCOUNT: 'account',
  ARRAY_INX: 'array',
  CONSTRAINT: 'constraint',
  ERROR: 'error',
  EXPORT: 'export',
  GPUS: 'gpus',
  GRES: 'gres',
  JOB_NAME: 'job-name',
  OUTPUT: 'output',
  MEM_PER_CPU: 'mem-per-cpu',
  MEM_PER_NODE: 'mem',
  OPEN_MODE: 'open-mode',
  PARTITION: 'partition',
  SIGNAL: 'signal',
  TIMELIMIT: 'time',
  WCKEY: 'wckey',
};

export function readOptionVariables(env: SlurmContext['platform']['env']): Option[] {
  return Object.entries(optionsByVariable).flatMap(([variable, name]) => {
    const value = env[`SBATCH_${variable}`];
    return value ? [{ name, value }] : [];
  });
}

/** Parses the #SBATCH lines before the script's first command. Throws BAD_ARGUMENT. */
export function parseDirectives(script: string, syntax: Syntax): readonly Option[] {
  const found: Option[] = [];
  for (const line of script.split('\n')) {
    if (!/^\s*(#|$)/.test(line)) break;
    if (!/^#SBATCH\s/.test(line)) continue;
    const { options, operands } = readOptions(
      splitWords(line.slice('#SBATCH'.length)),
      syntax,
      true,
    );
    if (operands.length > 0)
      failUsage(`Invalid directive found in batch script: ${operands[0]} (in "${line}")`);
    found.push(...options.all);
  }
  return found;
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

export function warnAboutIgnored(call: SlurmContext, options: Options): void {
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
