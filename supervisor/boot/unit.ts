/** Renders the systemd unit for one data directory, and the unit's environment file. */
import { hostname } from 'node:os';
import { isAbsolute } from 'node:path';
import { MesozooError } from '#protocol/core/errors.ts';
import { SERVER_CPU_WEIGHT } from '#runtime/agent/cgroups/systemd.ts';
import { EXIT_UNSUPPORTED_FORMAT } from '#runtime/process/exit-codes.ts';
import { KEEP_TASKS_SIGNAL } from '../core/stop-policy.ts';

export interface UnitSpec {
  /** For example `mesozoo.service`. */
  readonly name: string;
  /** A system unit, or a user unit of one account. */
  readonly scope: 'system' | 'user';
  /** The data directory. All paths are absolute. */
  readonly data: string;
  readonly environmentFile: string;
  readonly command: readonly [program: string, ...args: string[]];
}

/** Throws BAD_ARGUMENT for a path or argument that cannot be written in a unit file. */
export function renderUnit({ name, scope, data, environmentFile, command }: UnitSpec): string {
  const [program, ...args] = command;
  const isSystem = scope === 'system';
  const systemDependencies = [
    'Wants=network-online.target',
    '# Tasks need shared homes, and the accounts of a name service.',
    'After=network-online.target remote-fs.target nss-user-lookup.target',
    `RequiresMountsFor=${quoteWord(data)} ${quoteWord(program)}`,
  ];
  return [
    renderMarkerLine(data),
    '[Unit]',
    `Description=mesozoo in ${escapeSpecifiers(data)}`,
    ...(isSystem
      ? systemDependencies
      : ['# Other hosts may share this home.', `ConditionHost=${hostname()}`]),
    '# At a shutdown, the engine must not stop containers before their agent does.',
    'After=docker.service',
    'StartLimitIntervalSec=0',
    '',
    '[Service]',
    'Type=exec',
    `ExecStart=${[quoteWord(program), ...args.map((each) => quoteWord(each).replaceAll('$', '$$$$'))].join(' ')}`,
    `EnvironmentFile=${escapeSpecifiers(environmentFile)}`,
    '# Stop and restart leave tasks running; "mesozoo down" kills them.',
    'KillMode=process',
    `KillSignal=${KEEP_TASKS_SIGNAL}`,
    '# At a shutdown, tasks get their warnings and their grace periods.',
    'TimeoutStopSec=infinity',
    '# Tasks run in a scope beside this unit. A limit on the slice covers both.',
    `Slice=${getSlice(name)}`,
    `CPUWeight=${SERVER_CPU_WEIGHT}`,
    // Only the system manager may lower it. The agent raises it again for tasks.
    ...(isSystem ? ['OOMScoreAdjust=-900'] : []),
    // Tasks inherit this limit, and InfiniBand locks its buffers. A user's manager cannot raise it.
    ...(isSystem ? ['LimitMEMLOCK=infinity'] : []),
    '# With cgroup v1, the agent creates the cgroups of tasks inside this unit.',
    'Delegate=yes',
    'TasksMax=infinity',
    'OOMPolicy=continue',
    'Restart=on-failure',
    'RestartSec=3',
    `RestartPreventExitStatus=${EXIT_UNSUPPORTED_FORMAT}`,
    '',
    '[Install]',
    `WantedBy=${getInstallTarget(scope)}`,
    '',
  ].join('\n');
}

/** A dash in the name would put the slice of a second cluster inside that of the first. */
export function getSlice(unit: string): string {
  return unit.replaceAll('-', '_').replace(/\.service$/, '.slice');
}

/** Returns the target for `WantedBy=`. */
export function getInstallTarget(scope: UnitSpec['scope']): string {
  return scope === 'system' ? 'multi-user.target' : 'default.target';
}

/** Whether `text` is this host's unit for the data directory. */
export function isUnitOf(data: string, text: string): boolean {
  const host = /^ConditionHost=(.*)/m.exec(text)?.[1] ?? hostname();
  return text.startsWith(renderMarkerLine(data)) && host === hostname();
}

/** Returns the arguments that `renderUnit` has written into `text`. */
export function parseArguments(text: string): string[] {
  const words = /^ExecStart=(.*)/m.exec(text)?.[1]?.match(/"(\\"|[^"])*"|\S+/g) ?? [];
  return words
    .slice(1)
    .map((word) => word.replace(/^"|"$/g, '').replace(/\\"|%%|\$\$/g, (pair) => pair[1]!));
}

function renderMarkerLine(data: string): string {
  return `# Written by "mesozoo up --at-boot" for ${JSON.stringify(data)}.`;
}

const SESSION_VARIABLES = /^(HOME|USER|LOGNAME|LANG|LC_\w+|TZ|DOCKER_CONFIG)$/;
/** The variables that configure the cluster. */
const SETTING_VARIABLES = /^(CUDA_VISIBLE_DEVICES|MESOZOO_(?!INVITATION$|DETACHED$)\w+)$/;
/** One assignment in an environment file. A quoted value may span lines. */
const ASSIGNMENT = /^(\w+)=(?:"(?:\\.|[^"\\])*"|[^\n]*)/gms;

/**
 * Renders the variables of `env` that the service should inherit. They go in a separate file
 * because they may contain secrets, and unit files are world-readable.
 *
 * The `SETTING_VARIABLES` of the `previous` file stay, unless `env` has them. An operator repeats
 * `--at-boot` months later, from another shell, to change one option. That must not shorten the
 * history's retention, or drop the host's certificate.
 */
export function renderEnvironment(
  env: Readonly<Record<string, string | undefined>>,
  previous = '',
): string {
  // Drop the directories that npm prepends to the PATH while it runs a script.
  const directories = (env.PATH ?? '')
    .split(':')
    .filter((directory) => isAbsolute(directory) && !directory.includes('node_modules'));
  const inherited = Object.entries(env).filter(
    ([name]) => SESSION_VARIABLES.test(name) || SETTING_VARIABLES.test(name),
  );
  const kept = [...previous.matchAll(ASSIGNMENT)]
    .filter(([, name = '']) => SETTING_VARIABLES.test(name) && env[name] === undefined)
    .map(([assignment]) => `${assignment}\n`);
  return [...(directories.length > 0 ? [['PATH', directories.join(':')]] : []), ...inherited]
    .map(([name, value = '']) => `${name}="${value.replace(/["\\`$]/g, '\\$&')}"\n`)
    .concat(kept)
    .join('');
}

/** Returns the names in an environment file that a later `--at-boot` keeps. */
export function listSavedSettings(text: string): string[] {
  return Array.from(text.matchAll(ASSIGNMENT), ([, name]) => name!).filter((name) =>
    SETTING_VARIABLES.test(name),
  );
}

/** Quotes one word of a list according to systemd.syntax(7), which differs from shell quoting. */
export function quoteWord(text: string): string {
  return /^[\w/.,:=@+-]+$/.test(text) ? text : `"${escapeSpecifiers(text).replaceAll('"', '\\"')}"`;
}

function escapeSpecifiers(text: string): string {
  if (/[\p{Cc}\\]/u.test(text))
    throw new MesozooError(
      'BAD_ARGUMENT',
      `--at-boot: ${JSON.stringify(text)} contains a backslash or a control character: use another path`,
    );
  return text.replaceAll('%', '%%');
}
