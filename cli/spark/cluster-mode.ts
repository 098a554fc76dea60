/** Describes the task of a driver in cluster mode, which runs spark-submit in client mode. */
import { isAbsolute, join, resolve } from 'node:path';
import { pathToFileURL } from 'node:url';
import { MesozooError } from '#protocol/core/errors.ts';
import type { Platform } from '../core/context.ts';
import { formatOptions, type SparkArguments } from './arguments.ts';

type Settings = ReadonlyMap<string, string>;

/** With one of these, the driver needs a working directory of its own. */
const LOCALIZED_SETTINGS = ['spark.files', 'spark.archives', 'spark.submit.pyFiles'];
const PATH_OPTIONS = ['--properties-file', '--extra-properties-file', '--keytab'];
const URI = /^[a-z][a-z\d+.-]*:/i;

/** The agent deletes TMPDIR however the driver ends. */
const USE_TMPDIR =
  'export SPARK_LOCAL_DIRS="$TMPDIR" SPARK_SUBMIT_OPTS="-Djava.io.tmpdir=\\"$TMPDIR\\" $SPARK_SUBMIT_OPTS"';
/** The driver's own Java options may refer to files that are not there yet. */
const RUN_LOCALIZER =
  '--driver-java-options -XX:TieredStopAtLevel=1 --class mesozoo.spark.Localizer spark-internal';
/** spark-env.sh may print lines of its own. */
const DRIVER_HOST_OPTION =
  '--conf spark.driver.host="$("$SPARK_HOME/bin/spark-class" mesozoo.spark.LocalHost | tail -n 1)"';
const ADDRESS_VARIABLES = ['SPARK_LOCAL_IP', 'SPARK_LOCAL_HOSTNAME'];

/** A loopback address is valid on any host, and keeps the driver off the network. */
const isHostSpecific = (address?: string) =>
  address !== undefined && !/^(127\.[\d.]+|localhost|::1)$/.test(address);

/**
 * Returns the task's argv. `submit` is spark-submit with its master, `settings` includes the
 * defaults, and `directory` is the one in which the task starts.
 */
export function buildDriverCommand(
  submit: readonly string[],
  given: SparkArguments,
  settings: Settings,
  directory: string,
): string[] {
  const isLocalized = LOCALIZED_SETTINGS.some((name) => settings.get(name));
  const final = isLocalized ? withAbsolutePaths(given, settings, directory) : given;
  const start = [...submit, ...formatOptions(final)];
  const [startWords, applicationWords] = [
    `"\${@:1:${start.length}}"`,
    `"\${@:${start.length + 1}}"`,
  ];
  const localize = [
    'cd "$MESOZOO_SANDBOX"',
    `${startWords} ${RUN_LOCALIZER}`,
    'SPARK_DIST_CLASSPATH+=:.',
  ];
  // As on the other managers, the submitter's address does not apply to the driver.
  const hostOption = isHostSpecific(settings.get('spark.driver.host')) ? DRIVER_HOST_OPTION : '';
  const exec = `exec ${startWords} ${hostOption} ${applicationWords}`;
  const script = [USE_TMPDIR, ...(isLocalized ? localize : []), exec].join(' && ');
  return ['bash', '-pc', script, 'spark-driver', ...start, ...final.application];
}

/** Omits the variables that name the submitter's host, because the driver may run on another. */
export function buildDriverEnvironment(env: Platform['env']): Platform['env'] {
  const isOmitted = (name: string) => ADDRESS_VARIABLES.includes(name) && isHostSpecific(env[name]);
  return Object.fromEntries(Object.entries(env).filter(([name]) => !isOmitted(name)));
}

/** Returns the driver's cpus, GPUs, and memory with Spark's overhead in MiB. Throws BAD_ARGUMENT. */
export function computeDriverResources(settings: Settings) {
  const read = (name: string, fallback: number, pattern: RegExp, expected: string) => {
    const text = settings.get(`spark.driver.${name}`) ?? `${fallback}`;
    const match = pattern.exec(text);
    if (match !== null) return match;
    throw new MesozooError(
      'BAD_ARGUMENT',
      `spark.driver.${name}: expected ${expected} (given: ${text})`,
    );
  };
  const readNumber = (name: string, fallback: number) =>
    Number(read(name, fallback, /^\d*\.?\d+$/, 'a number')[0]);
  const readMiB = (name: string, fallback: number) => {
    const size = /^(\d+)(?:([kmgt])b?)?$/i;
    const [, amount, unit = 'm'] = read(name, fallback, size, 'a size such as 512m or 2g');
    return Math.ceil(Number(amount) * 1024 ** ('kmgt'.indexOf(unit.toLowerCase()) - 1));
  };
  const heapMiB = readMiB('memory', 1024);
  const shareMiB = Math.floor(heapMiB * readNumber('memoryOverheadFactor', 0.1));
  return {
    cpus: readNumber('cores', 1),
    gpus: readNumber('resource.gpu.amount', 0),
    mem: heapMiB + readMiB('memoryOverhead', Math.max(readMiB('minMemoryOverhead', 384), shareMiB)),
  };
}

/** Leaves the application's arguments alone, as the other managers do. */
function withAbsolutePaths(
  given: SparkArguments,
  settings: Settings,
  directory: string,
): SparkArguments {
  const isRelative = (path: string) => path !== '' && !isAbsolute(path) && !URI.test(path);
  // `directory` may be a symbolic link, whose parent is not what `..` means.
  const toPath = (path: string) => (path.includes('..') ? resolve(path) : join(directory, path));
  // `spark-internal` is no path: it is Spark's name for an application without a file of its own.
  const toAbsolute = (path: string) =>
    isRelative(path) && path !== 'spark-internal' ? toPath(path) : path;
  // In a plain path with a space, Spark would take `#alias` for a part of the name.
  const toUri = (entry: string) =>
    isRelative(entry) ? entry.replace(/^[^#]*/, (path) => pathToFileURL(toPath(path)).href) : entry;
  const absolute = new Map(given.settings);
  for (const name of [...LOCALIZED_SETTINGS, 'spark.jars']) {
    const entries = settings.get(name)?.split(/\s*,\s*/);
    if (entries !== undefined) absolute.set(name, entries.map(toUri).join());
  }
  return {
    options: given.options.map((words) =>
      PATH_OPTIONS.includes(words[0]) ? [words[0], toAbsolute(words[1]!)] : words,
    ),
    settings: absolute,
    application: given.application.map((word, index) => (index === 0 ? toAbsolute(word) : word)),
  };
}
