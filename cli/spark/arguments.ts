/** Translates the options of spark-submit that Spark drops or refuses for a plug-in's master URL. */
import { MesozooError } from '#protocol/core/errors.ts';

type Option = readonly [name: string] | readonly [name: string, value: string];

export interface SparkArguments {
  /** The options that have not become settings. */
  readonly options: readonly Option[];
  /** The settings that the command line gives, by Spark's names. */
  readonly settings: ReadonlyMap<string, string>;
  /** The script or jar, and its arguments. */
  readonly application: readonly string[];
}

const DEPLOY_MODE = 'spark.submit.deployMode';
const settingsByOption = new Map([
  ['--num-executors', 'spark.executor.instances'],
  ['--queue', 'spark.mesozoo.queue'],
  ['--driver-cores', 'spark.driver.cores'],
  ['--driver-memory', 'spark.driver.memory'],
  ['--deploy-mode', DEPLOY_MODE],
  ['--files', 'spark.files'],
  ['--archives', 'spark.archives'],
  ['--py-files', 'spark.submit.pyFiles'],
  ['--jars', 'spark.jars'],
]);
const remediesByOption = new Map([
  ['--master', 'select the cluster with: mesozoo --nats URL spark submit …'],
  ['--supervise', 'use: mesozoo submit --retry N -- mesozoo spark submit …'],
  ['--kill', 'use: mesozoo kill TASK'],
  ['--status', 'use: mesozoo explain TASK'],
]);
const switches = ['--verbose', '-v', '--version', '--help', '-h', '--load-spark-defaults'];

/** The application's own arguments are left alone. Throws BAD_ARGUMENT. */
export function translateArguments(given: readonly string[]): SparkArguments {
  const rest = [...given];
  const options: Option[] = [];
  const settings = new Map<string, string>();
  const overrides = new Map<string, string>();
  while (rest[0]?.startsWith('-')) {
    const [option, inlineValue] = splitAssignment(rest.shift()!);
    if (remediesByOption.has(option))
      refuse(`${option} is not supported; ${remediesByOption.get(option)}`);
    if (switches.includes(option)) {
      options.push([option]);
      continue;
    }
    const value = inlineValue ?? rest.shift() ?? refuse(`${option} needs a value`);
    if (/^--(num-executors|driver-cores)$/.test(option) && !/^[1-9]\d*$/.test(value))
      refuse(`${option}: expected a positive integer (given: ${value})`);
    const setting = settingsByOption.get(option);
    if (setting !== undefined) overrides.set(setting, value);
    else if (option === '--conf' || option === '-c') {
      const [name, text] = splitAssignment(value);
      settings.set(name, text ?? refuse(`--conf: expected NAME=VALUE (given: ${value})`));
    } else options.push([option, value]);
  }
  // As in Spark, an option takes precedence over --conf.
  for (const [name, value] of overrides) settings.set(name, value);
  return { options, settings, application: rest };
}

/** Returns the options for spark-submit, without --master and --deploy-mode. */
export function formatOptions({ options, settings }: SparkArguments): string[] {
  const passed = [...settings].filter(([name]) => name !== DEPLOY_MODE);
  return [...options.flat(), ...passed.flatMap(([name, value]) => ['--conf', `${name}=${value}`])];
}

/** Throws BAD_ARGUMENT. */
export function isClusterMode(settings: SparkArguments['settings']): boolean {
  const mode = settings.get(DEPLOY_MODE) ?? 'client';
  if (mode !== 'client' && mode !== 'cluster')
    refuse(`--deploy-mode: expected client or cluster (given: ${mode})`);
  return mode === 'cluster';
}

function splitAssignment(word: string): [name: string, value?: string] {
  const index = word.indexOf('=');
  return index < 0 ? [word] : [word.slice(0, index), word.slice(index + 1)];
}

function refuse(message: string): never {
  throw new MesozooError('BAD_ARGUMENT', message);
}
