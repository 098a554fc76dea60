/** The command as the wrapper is told it: if asked for, in another directory, with another umask, as another user. */
import type { LaunchSpec } from '../../../../actors/ports/processes.ts';
import { assert, MesozooError } from '../../../../protocol/core/errors.ts';
import type { GroupOrder } from '../../cgroups/cgroups.ts';
import type { User } from '../linux/users.ts';
import type { Temporary } from '../sandbox/temporary.ts';
import { messageOf } from './launcher.ts';

const MIB = 1024 * 1024;
/** Of one argument or variable, with its NUL: MAX_ARG_STRLEN in execve(2). */
const STRING_BYTES_MAX = 128 * 1024;
/** With their numbers in asm-generic/resource.h. */
const LIMITS = [
  { field: 'openFiles', name: 'ulimit -n', resource: 7, unit: 1 },
  { field: 'fileSizeMiB', name: 'ulimit -f', resource: 1, unit: MIB },
  { field: 'addressSpaceMiB', name: 'ulimit -v', resource: 9, unit: MIB },
] as const;

export interface Place {
  readonly run: string;
  readonly work: string;
  readonly temporary?: Temporary;
  readonly groups?: GroupOrder | undefined;
  /** For a command inside a task, whose groups and `temporary` are there already: `Group.entrances`. */
  readonly entrances?: readonly string[];
}

export interface Order {
  /** All but the environment, as `read_order` in wrapper.pl takes them. */
  readonly fields: readonly string[];
  readonly environment: ReadonlyMap<string, string>;
}

/** Throws LAUNCH_FAILED. */
export function orderOf(spec: LaunchSpec, place: Place, user: User | undefined): Order {
  assert(spec.container === undefined, 'a command that wants a container never runs without');
  const { run, work, temporary, groups = ['', '', '', ''], entrances } = place;
  if (isOtherAccount(user) && process.getuid?.() !== 0)
    throw new MesozooError('LAUNCH_FAILED', 'only an agent that runs as root can change the user');
  const environment = environmentOf(spec, place);
  const made = entrances === undefined ? temporary : undefined;
  const fields = [
    ...[run, work, spec.directory ?? work, spec.umask ?? ''],
    isOtherAccount(user) ? [user.uid, user.gid, ...user.groups].join(' ') : '',
    spec.keepsAccount ? 'keeps' : '',
    typeof spec.input === 'object' ? 'terminal' : '',
    limitsOf(spec),
    ...[made?.directory ?? '', made?.link ?? ''],
    ...groups,
    entrances?.join('\t') ?? '',
    String(spec.argv.length),
    ...spec.argv,
  ];
  fields.forEach(check);
  environment.forEach((value, name) => {
    check(name);
    check(value);
  });
  return { fields, environment };
}

/**
 * `before`: the last order of the same wrapper, which is told only how the environment differs. The elements of an array
 * share nearly all of theirs, and to set fifty variables is a fifth of a wrapper's work.
 */
export function orderMessageOf({ fields, environment }: Order, before?: Order): string {
  const gone = [...(before?.environment.keys() ?? [])].filter((name) => !environment.has(name));
  const changed: string[] = [];
  environment.forEach((value, name) => {
    if (before?.environment.get(name) !== value) changed.push(name, value);
  });
  return messageOf([...fields, String(gone.length), ...gone, ...changed]);
}

export function isOtherAccount(user: User | undefined): user is User {
  return user !== undefined && user.uid !== process.getuid?.();
}

/** Says to the task where it is; where it names no home, its sandbox is one. */
function environmentOf({ env, directory }: LaunchSpec, { work, temporary }: Place) {
  const environment = new Map([['HOME', work]]);
  if (temporary !== undefined) environment.set('TMPDIR', temporary.link ?? temporary.directory);
  for (const name of Object.keys(env)) environment.set(name, env[name]!);
  return environment
    .set('MESOZOO_SANDBOX', work)
    .set('MESOS_SANDBOX', work)
    .set('PWD', directory ?? work);
}

function limitsOf({ limits }: LaunchSpec): string {
  return LIMITS.flatMap(({ field, name, resource, unit }) =>
    limits?.[field] === undefined ? [] : [`${name}:${resource}:${limits[field] * unit}`],
  ).join();
}

/** No character has more than three bytes for each of its code units. */
function check(field: string): void {
  if (field.includes('\0'))
    throw new MesozooError('LAUNCH_FAILED', 'arguments and variables must be without null bytes');
  if (field.length >= STRING_BYTES_MAX / 3 && Buffer.byteLength(field) >= STRING_BYTES_MAX)
    throw new MesozooError(
      'LAUNCH_FAILED',
      'an argument or a variable is longer than 128 KiB (E2BIG): pass it in a file',
    );
}
