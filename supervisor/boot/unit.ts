/** The text of systemd's unit for one data directory, and of the file with its environment. */
import { isAbsolute } from 'node:path';
import { MesozooError } from '../../protocol/core/errors.ts';
import { KEEP_TASKS_SIGNAL } from '../cluster.ts';

export interface UnitSpec {
  /** Of the whole machine, or of one account. */
  readonly scope: 'system' | 'user';
  /** All paths are absolute. */
  readonly data: string;
  readonly environmentFile: string;
  readonly command: readonly [program: string, ...args: string[]];
}

/** Throws BAD_ARGUMENT for a path or argument that a unit cannot hold. */
export function unitText({ scope, data, environmentFile, command }: UnitSpec): string {
  const [program, ...args] = command;
  const isSystem = scope === 'system';
  const network = ['Wants=network-online.target', 'After=network-online.target'];
  return [
    markOf(data),
    '[Unit]',
    `Description=mesozoo in ${plain(data)}`,
    ...(isSystem ? [...network, `RequiresMountsFor=${word(data)} ${word(program)}`] : []),
    'StartLimitIntervalSec=0',
    '',
    '[Service]',
    'Type=exec',
    `ExecStart=${[word(program), ...args.map((each) => word(each).replaceAll('$', '$$$$'))].join(' ')}`,
    `EnvironmentFile=${plain(environmentFile)}`,
    '# Stop and restart leave tasks running; "mesozoo down" ends them.',
    'KillMode=process',
    `KillSignal=${KEEP_TASKS_SIGNAL}`,
    '# The agent makes a cgroup for each task, and sets its limits there.',
    'Delegate=yes',
    'TasksMax=infinity',
    'OOMPolicy=continue',
    'Restart=on-failure',
    'RestartSec=3',
    '',
    '[Install]',
    `WantedBy=${targetOf(scope)}`,
    '',
  ].join('\n');
}

/** That wants the unit. */
export function targetOf(scope: UnitSpec['scope']): string {
  return scope === 'system' ? 'multi-user.target' : 'default.target';
}

/** The first line of the unit, by which it is found again. */
export function markOf(data: string): string {
  return `# Written by "mesozoo up --at-boot" for ${JSON.stringify(data)}.`;
}

const KEPT = /^(HOME|USER|LOGNAME|LANG|LC_\w+|TZ|MESOZOO_(?!INVITATION$|DETACHED$)\w+)$/;

/** What a start by hand would have had of `env`. It may hold secrets, and everybody may read a unit. */
export function environmentText(env: Readonly<Record<string, string | undefined>>): string {
  // npm puts directories of its own before the others while it runs.
  const directories = (env.PATH ?? '')
    .split(':')
    .filter((directory) => isAbsolute(directory) && !directory.includes('node_modules'));
  const kept = Object.entries(env).filter(([name]) => KEPT.test(name));
  return [...(directories.length > 0 ? [['PATH', directories.join(':')]] : []), ...kept]
    .map(([name, value = '']) => `${name}="${value.replace(/["\\`$]/g, '\\$&')}"\n`)
    .join('');
}

/** One of several in a line, as systemd.syntax(7) quotes it. */
function word(text: string): string {
  return /^[\w/.,:=@+-]+$/.test(text) ? text : `"${plain(text).replaceAll('"', '\\"')}"`;
}

function plain(text: string): string {
  if (/[\p{Cc}\\]/u.test(text))
    throw new MesozooError(
      'BAD_ARGUMENT',
      `--at-boot: ${JSON.stringify(text)} has a backslash or a control character: give another path`,
    );
  return text.replaceAll('%', '%%');
}
