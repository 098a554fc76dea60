/** "Copy as command": formats a task request as a `mesozoo submit` or `nats request` command. */

import { getInboxPrefix, LOCAL_USER } from '../../../protocol/auth/owners.ts';
import { quoteShellWordIfNeeded } from '../../../protocol/core/shell-quote.ts';
import { formatRules, isWritableAsRules } from '../../../protocol/resources/constraint-rules.ts';
import type { Constraint } from '../../../protocol/resources/constraints.ts';
import type { NamedSubmitInput, SubmitInput } from '../../../protocol/tasks/task-request.ts';
import type { Session } from '../../model/relay-protocol.ts';

/** A request without its defaults. A client may write a constraint as text, but none is stored so. */
export type ShownRequest = Omit<NamedSubmitInput, 'constraints'> & {
  readonly constraints?: Constraint[] | undefined;
};

/** Short enough for a phone. */
const LINE_LENGTH = 42;

/** Defaults that the master fills in; they are omitted from the command. */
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
/** Fields that apply to one submission only. */
const PER_SUBMISSION_FIELDS = ['idempotencyKey', 'cwdMarker', 'beginAtMs', 'deadlineAtMs', 'lease'];

/** Strips defaults and per-submission fields from a stored request. */
export function stripDefaults(request: ShownRequest): ShownRequest {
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
        !PER_SUBMISSION_FIELDS.includes(field) &&
        JSON.stringify(value) !== JSON.stringify(defaults[field]) &&
        value !== undefined,
    ),
  ) as ShownRequest;
}

export function formatSize(mebibytes: number): string {
  return mebibytes >= 1024 && mebibytes % 256 === 0 ? `${mebibytes / 1024}g` : String(mebibytes);
}

export function formatSeconds(seconds: number): string {
  if (seconds % 3600 === 0) return `${seconds / 3600}h`;
  return seconds % 60 === 0 ? `${seconds / 60}m` : `${seconds}s`;
}

/** For display: `ssd or rack=r1`. */
export function describeConstraint(constraint: Constraint): string {
  const others = (constraint.or ?? []).map((one) => formatRules(one)[0] ?? one.attribute);
  return [formatRules(constraint).join('  '), ...others].filter(Boolean).join(' or ');
}

/** `1-500%20` */
export function formatArray({ indices, atOnce }: NonNullable<SubmitInput['array']>): string {
  return atOnce === undefined ? `${indices}` : `${indices}%${atOnce}`;
}

/** Formats a `mesozoo submit` command. `omitted` lists the fields that it cannot express. */
export function formatSubmitCommand(request: ShownRequest): {
  text: string;
  omitted: readonly string[];
} {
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
  const { held, exclusive, singleton, user, placement, umask, artifacts = [], ...last } = more;
  const { revocable, killGraceSeconds, ...others } = last;
  const { cpus, mem, disk, gpus, ports, ...customResources } = resources;
  const options: readonly (readonly [name: string, value: unknown])[] = [
    ['detach', true],
    ['name', name],
    ['queue', queue],
    ['priority', priority],
    ['cpus', cpus],
    ['mem', mem && formatSize(mem)],
    ['disk', disk && formatSize(disk)],
    ['gpus', gpus],
    ['ports', ports],
    ...Object.entries(customResources).map((pair) => ['resource', pair.join('=')] as const),
    ['image', image],
    cwd === undefined ? ['no-cwd', true] : ['cwd', cwd],
    // A request carries only the variables that it lists.
    ['export', 'NONE'],
    ...Object.entries(env).map((pair) => ['env', pair.join('=')] as const),
    ['array', array?.values === undefined ? array && formatArray(array) : undefined],
    ['at-once', array?.values && array.atOnce],
    ['max-fails', array?.maxFails],
    ...dependsOn.map((one) => ['depends-on', formatDependency(one)] as const),
    ...constraints
      .filter(isWritableAsRules)
      .flatMap(formatRules)
      .map((rule) => ['where', rule] as const),
    ...artifacts.map((path) => ['artifact', path] as const),
    ['nodes', gang && Math.ceil(gang.ranks / (gang.perAgent ?? 1))],
    ['tasks-per-node', gang?.perAgent],
    ['retry', retry?.attempts],
    ['retry-delay', retry?.delaySeconds === 1 ? undefined : retry?.delaySeconds],
    ['retry-backoff', retry?.backoffFactor],
    ['retry-max-delay', retry?.maxDelaySeconds],
    ['retry-except', retry?.nonRetryableExitCodes?.join() || undefined],
    ['timeout', timeoutSeconds && formatSeconds(timeoutSeconds)],
    ['grace', killGraceSeconds],
    ['place', placement],
    ['user', user],
    ['exclusive', exclusive],
    ['singleton', singleton],
    [
      revocable === false ? 'no-revocable' : 'revocable',
      revocable === undefined ? undefined : true,
    ],
    ['hold', held],
  ];
  const pieces = options
    .filter(([, value]) => value !== undefined && value !== false)
    .map(([option, value]) =>
      value === true ? `--${option}` : `--${option} ${quoteShellWordIfNeeded(String(value))}`,
    );
  // The CLI runs a single argument through the shell, so quote it once more.
  const words =
    argv?.length === 1 ? [quoteShellWordIfNeeded(argv[0]!)] : (argv ?? (command ? [command] : []));
  const values = array?.values === undefined ? [] : [':::', ...array.values];
  if (words.length > 0)
    pieces.push(['--', ...[...words, ...values].map(quoteShellWordIfNeeded)].join(' '));
  const omitted = [
    ...Object.keys(others),
    ...(constraints.every(isWritableAsRules) ? [] : ['constraints']),
    // The command keeps the first alternative, so its task runs only where the original could.
    ...(constraints.some(({ or }) => or?.length) ? ['alternative constraints'] : []),
  ];
  return { text: wrapCommand(['mesozoo submit', ...pieces]), omitted };
}

/** Formats a `mesozoo call` command, which takes its settings from the function. */
export function formatCallCommand(request: SubmitInput): ReturnType<typeof formatSubmitCommand> {
  const { function: called, input, name, queue, ...others } = request;
  const words = input === undefined ? [called!] : [called!, JSON.stringify(input)];
  // A negative number would be read as an option.
  if (words[1]?.startsWith('-')) words.unshift('--');
  const text = wrapCommand(['mesozoo call --detach', ...words.map(quoteShellWordIfNeeded)]);
  return { text, omitted: Object.keys(others) };
}

export function formatDependency(
  dependency: NonNullable<SubmitInput['dependsOn']>[number],
): string {
  if (typeof dependency === 'string') return dependency;
  const { taskId, when = 'finished', elements } = dependency;
  const task = `${when === 'finished' ? '' : `${when}:`}${taskId}`;
  if (elements === undefined) return task;
  return elements === 'same' ? `each:${task}` : `${task}_[${elements}]`;
}

function wrapCommand(pieces: readonly string[]): string {
  const lines: string[] = [];
  for (const piece of pieces)
    if (lines.length > 0 && lines.at(-1)!.length + piece.length < LINE_LENGTH)
      lines.push(`${lines.pop()} ${piece}`);
    else lines.push(piece);
  return lines.join(' \\\n  ');
}

export function formatNatsRequest(
  request: SubmitInput,
  { owner, submitSubject: subject }: Pick<Session, 'owner' | 'submitSubject'>,
): string {
  const isLocal = owner === LOCAL_USER;
  const inbox = isLocal
    ? ''
    : ` --inbox-prefix ${quoteShellWordIfNeeded(getInboxPrefix(owner))} \\\n `;
  const fields = Object.entries(request).map(
    ([field, value]) => `  "${field}": ${JSON.stringify(value)}`,
  );
  return `nats request${inbox} ${quoteShellWordIfNeeded(subject)} ${quoteShellWordIfNeeded(`{\n${fields.join(',\n')}\n}`)}`;
}
