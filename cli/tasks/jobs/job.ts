/**
 * Parses a job file: task requests in YAML or JSON, whose `dependsOn` refers to other tasks of the
 * file by name. The tasks are sorted topologically; submit.ts submits them.
 */

import { createHash } from 'node:crypto';
import { dirname, resolve } from 'node:path';
import { z } from 'zod';
import { limits } from '#protocol/core/limits.ts';
import { didYouMean } from '#protocol/core/suggest.ts';
import { weighRepeated } from '#protocol/tasks/dependency-weight.ts';
import {
  buildJobFileSchema,
  jobDependencies,
  jobFiles,
  jobSecrets,
  localSourceFields,
} from '#protocol/tasks/job-file.ts';
import {
  type Dependency,
  type NamedSubmitInput,
  submitRequest,
} from '#protocol/tasks/task-request.ts';
import { chooseSourceFields, type SourceFields, withPlaceholderId } from '../../sources/fields.ts';
import { readLocalFile } from '../options/submit-environment.ts';
import { badArgument, formatIssue, listFields, parseFields, readText } from './document.ts';
import { parseWithUnits } from './field-units.ts';

export interface JobDependency extends Partial<Omit<Dependency, 'taskId'>> {
  /** The name of another task of the job. */
  readonly task: string;
}

export interface JobTask {
  readonly name: string;
  readonly request: Omit<NamedSubmitInput, 'dependsOn'>;
  /** Tasks with equal lists have the same array. */
  readonly dependsOn: readonly JobDependency[];
  /** Same syntax as `--secret`. */
  readonly secrets?: readonly string[];
}

export interface Job {
  /** In dependency order, otherwise in file order. */
  readonly tasks: readonly JobTask[];
}

const CYCLE_NAMES_SHOWN = 20;
const jobFile = buildJobFileSchema(z.looseObject({ name: z.string() }));
const taskSourceFields = z.looseObject(localSourceFields);

/**
 * `options` replace the file's top-level fields. Throws BAD_ARGUMENT, naming the file, the task and
 * the field.
 */
export function readJob(path: string, options?: SourceFields): Job {
  return parseJob(readText(path), path, options);
}

export function parseJob(text: string, source: string, options?: SourceFields): Job {
  const value = parseFields(text, source, 'list all tasks under one "tasks" key');
  const file = jobFile.safeParse(value);
  if (!file.success)
    throw badArgument(
      `${source}: ${formatIssues(file.error)}; a job is {"tasks": [{"name": …, "command": …}]}`,
    );
  const shared = { source: file.data.source, install: file.data.install, ...options };
  if (shared.install !== undefined && shared.source === undefined)
    throw badArgument(`${source}: install: needs a source beside it, as in "source: ."`);
  const lists = new DependencyLists(source);
  const tasks = file.data.tasks.map((raw, index) =>
    readTask(raw, `${source}: tasks[${index}]`, dirname(source), lists, shared),
  );
  return { tasks: sortTopologically(tasks, source) };
}

/** Parses each different `dependsOn` once, and counts the dependencies as the master will. */
class DependencyLists {
  private readonly source: string;
  private readonly byDigest = new Map<string, readonly JobDependency[]>();
  private weight = 0;

  constructor(source: string) {
    this.source = source;
  }

  read(written: unknown, label: string): readonly JobDependency[] {
    const digest = createHash('sha256').update(JSON.stringify({ written })).digest('base64');
    const known = this.byDigest.get(digest);
    const list = known ?? readDependencies(written, label);
    this.byDigest.set(digest, list);
    this.weight += known ? weighRepeated(list) : list.length;
    if (this.weight <= limits.dependenciesPerJob) return list;
    throw badArgument(
      `${this.source}: the tasks have more than ${limits.dependenciesPerJob} dependencies in all, even if a repeated list counts a quarter: put one task between two stages, which waits for the first and for which the second waits, or make each stage an array`,
    );
  }
}

function readDependencies(written: unknown, label: string): JobDependency[] {
  const parsed = parseWithUnits(written, jobDependencies);
  if (!parsed.success) throw badArgument(`${label}: dependsOn: ${formatIssues(parsed.error)}`);
  return parsed.data.map((one) => (typeof one === 'string' ? { task: one } : one));
}

function readTask(
  raw: Record<string, unknown>,
  where: string,
  directory: string,
  lists: DependencyLists,
  shared: SourceFields,
): JobTask {
  const { dependsOn, secrets, source: _, install: __, ...request } = raw;
  const label = `${where} (${JSON.stringify(raw.name)})`;
  if (raw.files !== undefined) request.files = readFiles(raw.files, label, directory);
  const own = taskSourceFields.safeParse(raw);
  if (!own.success) throw badArgument(`${label}: ${formatIssues(own.error)}`);
  // A call runs in the source of its worker.
  const inherited = raw.function === undefined ? shared : {};
  const sourceFields = chooseSourceFields(own.data, inherited, (path) => resolve(directory, path));
  Object.assign(request, withPlaceholderId(sourceFields));
  const parsed = parseWithUnits(request, submitRequest);
  if (!parsed.success) throw badArgument(`${label}: ${formatIssues(parsed.error, submitRequest)}`);
  const dependencies = lists.read(dependsOn, label);
  const parsedSecrets = jobSecrets.safeParse(secrets);
  if (!parsedSecrets.success)
    throw badArgument(`${label}: secrets: ${formatIssues(parsedSecrets.error)}`);
  return {
    ...(parsedSecrets.data.length > 0 && { secrets: parsedSecrets.data }),
    name: parsed.data.name,
    request: { ...request, ...sourceFields } as unknown as JobTask['request'],
    dependsOn: dependencies,
  };
}

function readFiles(written: unknown, label: string, directory: string): NamedSubmitInput['files'] {
  const files = jobFiles.safeParse(written);
  if (!files.success) throw badArgument(`${label}: files: ${formatIssues(files.error)}`);
  try {
    return files.data?.map((file) => readLocalFile(file, (path) => resolve(directory, path)));
  } catch (cause) {
    throw badArgument(`${label}: files: ${(cause as Error).message}`, cause);
  }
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
  const orderedLists = new Set<JobTask['dependsOn']>();
  /**
   * The depth-first search stack. It is explicit because a dependency chain can be too long for
   * recursion.
   */
  const stack: { readonly task: JobTask; readonly rest: Iterator<string> }[] = [];
  const onStack = new Set<JobTask>();
  const visit = (task: JobTask) => {
    const unordered = orderedLists.has(task.dependsOn) ? [] : task.dependsOn;
    stack.push({ task, rest: unordered.map((one) => one.task).values() });
    onStack.add(task);
  };
  for (const first of tasks) {
    if (!ordered.has(first)) visit(first);
    for (let last = stack.at(-1); last !== undefined; last = stack.at(-1)) {
      const { task, rest } = last;
      const { value: name, done } = rest.next();
      if (done === true) {
        orderedLists.add(task.dependsOn);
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

/** With the `schema`, an unknown key gets a suggestion. */
function formatIssues(error: z.ZodError, schema: object = {}): string {
  const format = (issue: z.core.$ZodIssue) => {
    if (issue.code !== 'unrecognized_keys') return formatIssue(issue);
    const [{ path, message }, key] = [issue, issue.keys[0]!];
    if (!message.startsWith('Unrecognized')) return formatIssue({ path: [...path, key], message });
    const suggestion = didYouMean(key, listFields(schema, path));
    return formatIssue(issue) + (suggestion && `.${suggestion}`);
  };
  return error.issues.map(format).join('; ');
}
