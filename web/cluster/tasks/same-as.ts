/** A request for a task as a line for a shell: that of `mesozoo submit`, and that of a NATS client. */

import { inboxPrefixOf, LOCAL_USER } from '../../../protocol/auth/owners.ts';
import type { Constraint } from '../../../protocol/frameworks/constraints.ts';
import type { SubmitInput } from '../../../protocol/tasks/task-request.ts';
import type { Session } from '../../model/link-wire.ts';

/** Fits a phone. */
const LINE_LENGTH = 42;

/** What the master fills in, and says nothing. */
const defaults: Readonly<Record<string, unknown>> = {
  queue: 'default',
  priority: 0,
  killGraceSeconds: 3,
  retry: { attempts: 1, delaySeconds: 1 },
  env: {},
  dependsOn: [],
  constraints: [],
  resources: {},
};
/** Of one submission: they do not hold for the next. */
const OF_ONE_SUBMISSION = ['idempotencyKey', 'cwdMark', 'beginAtMs', 'deadlineAtMs'];

export function quoted(word: string): string {
  return /^[\w@%+=:,./-]+$/.test(word) ? word : `'${word.replaceAll("'", `'\\''`)}'`;
}

/** A request as the master keeps it, without all that need not or should not be sent again. */
export function shortened(request: SubmitInput): SubmitInput {
  const { retryOf, retryKey, ...labels } = request.labels ?? {};
  const whole = {
    ...request,
    resources: Object.fromEntries(
      Object.entries(request.resources ?? {}).filter(
        ([name, amount]) => amount !== 0 || name === 'cpus',
      ),
    ),
    labels: Object.keys(labels).length > 0 ? labels : undefined,
  };
  return Object.fromEntries(
    Object.entries(whole).filter(
      ([field, value]) =>
        !OF_ONE_SUBMISSION.includes(field) &&
        JSON.stringify(value) !== JSON.stringify(defaults[field]) &&
        value !== undefined,
    ),
  ) as SubmitInput;
}

export function sizeText(mebibytes: number): string {
  return mebibytes >= 1024 && mebibytes % 256 === 0 ? `${mebibytes / 1024}g` : String(mebibytes);
}

export function timeText(seconds: number): string {
  if (seconds % 3600 === 0) return `${seconds / 3600}h`;
  return seconds % 60 === 0 ? `${seconds / 60}m` : `${seconds}s`;
}

/** One for each thing that it demands. */
export function rulesOf(constraint: Constraint): readonly string[] {
  const { attribute, equals, not, like, exists, unique, atMost } = constraint;
  const endings = [
    equals !== undefined && `=${equals}`,
    constraint.in !== undefined && `=${constraint.in.join(',')}`,
    not !== undefined && `!=${not}`,
    like !== undefined && `~${like}`,
    exists === true && '',
    unique === true && ':unique',
    atMost !== undefined && `:${atMost}`,
  ];
  return endings.filter((ending) => ending !== false).map((ending) => attribute + ending);
}

/** `1-500%20` */
export function arrayText({ indices, atOnce }: NonNullable<SubmitInput['array']>): string {
  return atOnce === undefined ? `${indices}` : `${indices}%${atOnce}`;
}

/** `leftOut`: the fields that the line does not say. */
export function commandOf(request: SubmitInput): { text: string; leftOut: readonly string[] } {
  const {
    name,
    command,
    argv,
    image,
    queue,
    priority,
    resources = {},
    env = {},
    cwd,
    ...rest
  } = request;
  const { array, dependsOn = [], constraints = [], retry, timeoutSeconds, gang, ...more } = rest;
  const { held, exclusive, singleton, user, placement, umask, makes = [], ...others } = more;
  const { cpus, mem, disk, gpus, ports, ...own } = resources;
  const options: readonly (readonly [name: string, value: unknown])[] = [
    ['detach', true],
    ['name', name],
    ['queue', queue],
    ['priority', priority],
    ['cpus', cpus],
    ['mem', mem && sizeText(mem)],
    ['disk', disk && sizeText(disk)],
    ['gpus', gpus],
    ['ports', ports],
    ...Object.entries(own).map((pair) => ['resource', pair.join('=')] as const),
    ['image', image],
    cwd === undefined ? ['no-cwd', true] : ['cwd', cwd],
    // A request has only the variables that it names.
    ['export', 'NONE'],
    ...Object.entries(env).map((pair) => ['env', pair.join('=')] as const),
    ['array', array?.values === undefined ? array && arrayText(array) : undefined],
    ['at-once', array?.values && array.atOnce],
    ...dependsOn.map((one) => ['depends-on', dependencyText(one)] as const),
    ...constraints.flatMap(rulesOf).map((rule) => ['where', rule] as const),
    ...makes.map((path) => ['makes', path] as const),
    ['nodes', gang && Math.ceil(gang.parts / (gang.perAgent ?? 1))],
    ['tasks-per-node', gang?.perAgent],
    ['retry', retry?.attempts],
    ['timeout', timeoutSeconds && timeText(timeoutSeconds)],
    ['place', placement],
    ['user', user],
    ['exclusive', exclusive],
    ['singleton', singleton],
    ['hold', held],
  ];
  const pieces = options
    .filter(([, value]) => value !== undefined && value !== false)
    .map(([option, value]) =>
      value === true ? `--${option}` : `--${option} ${quoted(String(value))}`,
    );
  // One word is a line for the shell.
  const words = argv?.length === 1 ? [quoted(argv[0]!)] : (argv ?? (command ? [command] : []));
  const values = array?.values === undefined ? [] : [':::', ...array.values];
  if (words.length > 0) pieces.push(['--', ...[...words, ...values].map(quoted)].join(' '));
  const leftOut = [
    ...Object.keys(others),
    ...((retry?.delaySeconds ?? 1) === 1 ? [] : ['retry.delaySeconds']),
    ...(constraints.some(({ exists }) => exists === false) ? ['constraints'] : []),
  ];
  return { text: inLines(['mesozoo submit', ...pieces]), leftOut };
}

export function dependencyText(dependency: NonNullable<SubmitInput['dependsOn']>[number]): string {
  if (typeof dependency === 'string') return dependency;
  const { taskId, when = 'finished', elements } = dependency;
  const task = `${when === 'finished' ? '' : `${when}:`}${taskId}`;
  if (elements === undefined) return task;
  return elements === 'same' ? `each:${task}` : `${task}_[${elements}]`;
}

function inLines(pieces: readonly string[]): string {
  const lines: string[] = [];
  for (const piece of pieces)
    if (lines.length > 0 && lines.at(-1)!.length + piece.length < LINE_LENGTH)
      lines.push(`${lines.pop()} ${piece}`);
    else lines.push(piece);
  return lines.join(' \\\n  ');
}

export function natsRequestOf(
  request: SubmitInput,
  { owner, submitSubject: subject }: Pick<Session, 'owner' | 'submitSubject'>,
): string {
  const isLocal = owner === LOCAL_USER;
  const inbox = isLocal ? '' : ` --inbox-prefix ${quoted(inboxPrefixOf(owner))} \\\n `;
  const fields = Object.entries(request).map(
    ([field, value]) => `  "${field}": ${JSON.stringify(value)}`,
  );
  return `nats request${inbox} ${quoted(subject)} ${quoted(`{\n${fields.join(',\n')}\n}`)}`;
}
