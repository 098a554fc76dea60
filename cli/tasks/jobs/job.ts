/**
 * A job: a file in YAML or JSON of task requests, in which `dependsOn` names other tasks of the file. The tasks are
 * put in an order in which each comes after those that it depends on. submit.ts sends them.
 */
import { readFileSync } from 'node:fs';
import { parseDocument } from 'yaml';
import { z } from 'zod';
import { MesozooError } from '../../../protocol/core/errors.ts';
import {
  extensionKey,
  jobDependencies,
  jobFileOf,
  jobSecrets,
} from '../../../protocol/tasks/job-file.ts';
import {
  type Dependency,
  type SubmitInput,
  submitRequest,
} from '../../../protocol/tasks/task-request.ts';
import { didYouMean } from '../../format/nearest.ts';

export interface JobDependency extends Partial<Omit<Dependency, 'taskId'>> {
  /** The name of another task of the job. */
  readonly task: string;
}

export interface JobTask {
  readonly name: string;
  readonly request: Omit<SubmitInput, 'dependsOn'>;
  readonly dependsOn: readonly JobDependency[];
  /** As for `--secret`. */
  readonly secrets?: readonly string[];
}

export interface Job {
  /** Each after those that it depends on; otherwise as in the file. */
  readonly tasks: readonly JobTask[];
}

const CIRCLE_SHOWN = 20;
/** Enough for every task of the longest file, and too few for aliases of aliases to fill the memory. */
const ALIASES_MAX = 100_000;
const jobFile = jobFileOf(z.looseObject({ name: z.string() }));

/** Throws MesozooError BAD_ARGUMENT that names the file, the task and the field. */
export function readJob(path: string): Job {
  let text: string;
  try {
    // The decoder drops a byte order mark; PowerShell writes UTF-16 behind one.
    const bytes = readFileSync(path);
    text = new TextDecoder(bytes[0] === 0xff && bytes[1] === 0xfe ? 'utf-16le' : 'utf-8').decode(
      bytes,
    );
  } catch (cause) {
    throw wrong(`${path} cannot be read: ${(cause as Error).message}`, cause);
  }
  return parseJob(text, path);
}

export function parseJob(text: string, source: string): Job {
  const value = valueIn(text, source);
  if (typeof value === 'object' && value !== null)
    for (const key of Object.keys(value))
      if (extensionKey.test(key)) Reflect.deleteProperty(value, key);
  const file = jobFile.safeParse(value);
  if (!file.success)
    throw wrong(
      `${source}: ${explain(file.error)}; a job is {"tasks": [{"name": …, "command": …}]}`,
    );
  const tasks = file.data.tasks.map((raw, index) => readTask(raw, `${source}: tasks[${index}]`));
  return { tasks: inOrder(tasks, source) };
}

/** JSON is YAML too, but is read a hundred times faster as JSON. */
function valueIn(text: string, source: string): unknown {
  try {
    return JSON.parse(text);
  } catch (cause) {
    if (/\.json$/i.test(source))
      throw wrong(`${source} is not JSON: ${(cause as Error).message}`, cause);
  }
  try {
    const document = parseDocument(text, { merge: true });
    // A warning is of a tag that is dropped: `!cmd x` would run as `x`.
    const [problem] = [...document.errors, ...document.warnings];
    if (problem?.code === 'MULTIPLE_DOCS')
      throw new Error('it has several documents (---): list all under one "tasks"');
    if (problem !== undefined) throw problem;
    return document.toJS({ maxAliasCount: ALIASES_MAX });
  } catch (cause) {
    throw wrong(`${source} is not a job in YAML: ${(cause as Error).message.trimEnd()}`, cause);
  }
}

function readTask(raw: Record<string, unknown>, where: string): JobTask {
  const { dependsOn, secrets, ...request } = raw;
  const parsed = submitRequest.safeParse(request);
  const named = `${where} (${JSON.stringify(raw.name)})`;
  if (!parsed.success) throw wrong(`${named}: ${explain(parsed.error)}`);
  const dependencies = jobDependencies.safeParse(dependsOn);
  if (!dependencies.success) throw wrong(`${named}: dependsOn: ${explain(dependencies.error)}`);
  const wanted = jobSecrets.safeParse(secrets);
  if (!wanted.success) throw wrong(`${named}: secrets: ${explain(wanted.error)}`);
  return {
    ...(wanted.data.length > 0 && { secrets: wanted.data }),
    name: parsed.data.name,
    request: request as unknown as JobTask['request'],
    dependsOn: dependencies.data.map((one) => (typeof one === 'string' ? { task: one } : one)),
  };
}

/**
 * Each after those that it depends on, otherwise as in the file. Throws for a name that is not there, one that is there
 * twice, and a circle.
 */
function inOrder(tasks: readonly JobTask[], source: string): JobTask[] {
  const byName = new Map<string, JobTask>();
  for (const task of tasks) {
    if (byName.has(task.name))
      throw wrong(`${source}: two tasks have the name "${task.name}"; names must differ`);
    byName.set(task.name, task);
  }
  const ordered = new Set<JobTask>();
  /** From a task to what it depends on, and on: as long as the file may be, so that no recursion could follow it. */
  const way: { readonly task: JobTask; readonly rest: Iterator<string> }[] = [];
  const onTheWay = new Set<JobTask>();
  const follow = (task: JobTask) => {
    way.push({ task, rest: task.dependsOn.map((one) => one.task).values() });
    onTheWay.add(task);
  };
  for (const first of tasks) {
    if (!ordered.has(first)) follow(first);
    for (let last = way.at(-1); last !== undefined; last = way.at(-1)) {
      const { task, rest } = last;
      const { value: name, done } = rest.next();
      if (done === true) {
        way.pop();
        onTheWay.delete(task);
        ordered.add(task);
        continue;
      }
      const dependency = byName.get(name);
      if (dependency === undefined)
        throw wrong(
          `${source}: "${task.name}" depends on "${name}", which is not in the file.${didYouMean(name, [...byName.keys()])}`,
        );
      if (onTheWay.has(dependency)) {
        const names = way.map((each) => each.task.name);
        throw wrong(`${source}: the dependencies make a circle: ${circleText(names, name)}`);
      }
      if (!ordered.has(dependency)) follow(dependency);
    }
  }
  return [...ordered];
}

/** `a → b → a`; of a long one the beginning and the end. */
function circleText(way: readonly string[], name: string): string {
  const circle = [...way.slice(way.indexOf(name)), name];
  const left = circle.length - CIRCLE_SHOWN;
  if (left > 0) circle.splice(CIRCLE_SHOWN - 2, left, `… ${left} more …`);
  return circle.join(' → ');
}

function explain(error: z.ZodError): string {
  return error.issues
    .map((issue) => {
      const where = issue.path.map(String).join('.');
      // YAML takes `true` and `022` for what they look like.
      const hint = /expected string, received (number|boolean)/.test(issue.message)
        ? ': put it in quotes'
        : '';
      return where === '' ? issue.message : `${where}: ${issue.message}${hint}`;
    })
    .join('; ');
}

function wrong(message: string, cause?: unknown): MesozooError {
  return new MesozooError('BAD_ARGUMENT', message, { cause });
}
