/**
 * Parses a job file: task requests in YAML or JSON, whose `dependsOn` refers to other tasks of the
 * file by name. The tasks are sorted topologically; submit.ts submits them.
 */
import { readFileSync } from 'node:fs';
import { parseDocument } from 'yaml';
import { z } from 'zod';
import { MesozooError } from '../../../protocol/core/errors.ts';
import {
  buildJobFileSchema,
  extensionKey,
  jobDependencies,
  jobSecrets,
} from '../../../protocol/tasks/job-file.ts';
import {
  type Dependency,
  type SubmitInput,
  submitRequest,
} from '../../../protocol/tasks/task-request.ts';
import { didYouMean } from '../../../runtime/basics/suggest.ts';

export interface JobDependency extends Partial<Omit<Dependency, 'taskId'>> {
  /** The name of another task of the job. */
  readonly task: string;
}

export interface JobTask {
  readonly name: string;
  readonly request: Omit<SubmitInput, 'dependsOn'>;
  readonly dependsOn: readonly JobDependency[];
  /** Same syntax as `--secret`. */
  readonly secrets?: readonly string[];
}

export interface Job {
  /** In dependency order, otherwise in file order. */
  readonly tasks: readonly JobTask[];
}

const CYCLE_NAMES_SHOWN = 20;
/**
 * Enough YAML aliases for the largest job, but too few for nested aliases to exhaust memory
 * ("billion laughs").
 */
const ALIASES_MAX = 100_000;
const jobFile = buildJobFileSchema(z.looseObject({ name: z.string() }));

/** Throws BAD_ARGUMENT, naming the file, the task and the field. */
export function readJob(path: string): Job {
  let text: string;
  try {
    // The decoder drops a byte order mark. PowerShell writes UTF-16 with one.
    const bytes = readFileSync(path);
    text = new TextDecoder(bytes[0] === 0xff && bytes[1] === 0xfe ? 'utf-16le' : 'utf-8').decode(
      bytes,
    );
  } catch (cause) {
    throw badArgument(`${path} cannot be read: ${(cause as Error).message}`, cause);
  }
  return parseJob(text, path);
}

export function parseJob(text: string, source: string): Job {
  const value = parseYamlOrJson(text, source);
  if (typeof value === 'object' && value !== null)
    for (const key of Object.keys(value))
      if (extensionKey.test(key)) Reflect.deleteProperty(value, key);
  const file = jobFile.safeParse(value);
  if (!file.success)
    throw badArgument(
      `${source}: ${formatIssues(file.error)}; a job is {"tasks": [{"name": …, "command": …}]}`,
    );
  const tasks = file.data.tasks.map((raw, index) => readTask(raw, `${source}: tasks[${index}]`));
  return { tasks: sortTopologically(tasks, source) };
}

/** Tries JSON first: JSON is valid YAML, but JSON.parse is a hundred times faster. */
function parseYamlOrJson(text: string, source: string): unknown {
  try {
    return JSON.parse(text);
  } catch (cause) {
    if (/\.json$/i.test(source))
      throw badArgument(`${source} is not JSON: ${(cause as Error).message}`, cause);
  }
  try {
    const document = parseDocument(text, { merge: true });
    // A warning means that a tag was dropped, so `!cmd x` would run as `x`. Treat it as an error.
    const [issue] = [...document.errors, ...document.warnings];
    if (issue?.code === 'MULTIPLE_DOCS')
      throw new Error('the file has several documents (---); list all tasks under one "tasks" key');
    if (issue !== undefined) throw issue;
    return document.toJS({ maxAliasCount: ALIASES_MAX });
  } catch (cause) {
    throw badArgument(`${source} is not valid YAML: ${(cause as Error).message.trimEnd()}`, cause);
  }
}

function readTask(raw: Record<string, unknown>, where: string): JobTask {
  const { dependsOn, secrets, ...request } = raw;
  const parsed = submitRequest.safeParse(request);
  const label = `${where} (${JSON.stringify(raw.name)})`;
  if (!parsed.success) throw badArgument(`${label}: ${formatIssues(parsed.error)}`);
  const dependencies = jobDependencies.safeParse(dependsOn);
  if (!dependencies.success)
    throw badArgument(`${label}: dependsOn: ${formatIssues(dependencies.error)}`);
  const parsedSecrets = jobSecrets.safeParse(secrets);
  if (!parsedSecrets.success)
    throw badArgument(`${label}: secrets: ${formatIssues(parsedSecrets.error)}`);
  return {
    ...(parsedSecrets.data.length > 0 && { secrets: parsedSecrets.data }),
    name: parsed.data.name,
    request: request as unknown as JobTask['request'],
    dependsOn: dependencies.data.map((one) => (typeof one === 'string' ? { task: one } : one)),
  };
}

/** A stable topological sort. Throws on an unknown dependency, a duplicate name or a cycle. */
function sortTopologically(tasks: readonly JobTask[], source: string): JobTask[] {
  const byName = new Map<string, JobTask>();
  for (const task of tasks) {
    if (byName.has(task.name))
      throw badArgument(`${source}: two tasks have the name "${task.name}"; names must differ`);
    byName.set(task.name, task);
  }
  const ordered = new Set<JobTask>();
  /**
   * The depth-first search stack. It is explicit because a dependency chain can be too long for
   * recursion.
   */
  const stack: { readonly task: JobTask; readonly rest: Iterator<string> }[] = [];
  const onStack = new Set<JobTask>();
  const visit = (task: JobTask) => {
    stack.push({ task, rest: task.dependsOn.map((one) => one.task).values() });
    onStack.add(task);
  };
  for (const first of tasks) {
    if (!ordered.has(first)) visit(first);
    for (let last = stack.at(-1); last !== undefined; last = stack.at(-1)) {
      const { task, rest } = last;
      const { value: name, done } = rest.next();
      if (done === true) {
        stack.pop();
        onStack.delete(task);
        ordered.add(task);
        continue;
      }
      const dependency = byName.get(name);
      if (dependency === undefined)
        throw badArgument(
          `${source}: "${task.name}" depends on "${name}", which is not in the file.${didYouMean(name, [...byName.keys()])}`,
        );
      if (onStack.has(dependency)) {
        const names = stack.map((each) => each.task.name);
        throw badArgument(`${source}: dependency cycle: ${formatCycle(names, name)}`);
      }
      if (!ordered.has(dependency)) visit(dependency);
    }
  }
  return [...ordered];
}

/** Formats a cycle as `a → b → a`, omitting the middle of a long one. */
function formatCycle(stack: readonly string[], name: string): string {
  const cycle = [...stack.slice(stack.indexOf(name)), name];
  const omitted = cycle.length - CYCLE_NAMES_SHOWN;
  if (omitted > 0) cycle.splice(CYCLE_NAMES_SHOWN - 2, omitted, `… ${omitted} more …`);
  return cycle.join(' → ');
}

function formatIssues(error: z.ZodError): string {
  return error.issues
    .map((issue) => {
      const where = issue.path.map(String).join('.');
      // YAML parses unquoted `true` and `022` as a boolean and a number.
      const hint = /expected string, received (number|boolean)/.test(issue.message)
        ? ': put it in quotes'
        : '';
      return where === '' ? issue.message : `${where}: ${issue.message}${hint}`;
    })
    .join('; ');
}

function badArgument(message: string, cause?: unknown): MesozooError {
  return new MesozooError('BAD_ARGUMENT', message, { cause });
}
