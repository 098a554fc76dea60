/**
 * Builds the items of `mz.task.list`: whole views, or only their `fields`
 * (docs/design/actors.md#lists-with-fields).
 */

import type { BundledDeps } from '#actors/client/system/bundled-framework.ts';
import { splitField } from '#protocol/tasks/task-search.ts';
import type { TaskView, WaitView } from '#protocol/tasks/task-views.ts';
import type { Task } from '../model/task.ts';
import { toAuthorizedView } from './authorization.ts';
import { getExpectedStartMs } from './expected-start.ts';
import { type ExplainDeps, explainTask, findNextElement } from './explain.ts';

interface ProjectionDeps extends ExplainDeps {
  readonly deps: Pick<BundledDeps, 'getExpectedStartMs' | 'hasRequestsAhead'>;
}
type Fields = Record<string, unknown>;

/**
 * With `fields`, the items have only those parts of a view. They are copied from the view that the
 * caller may see, so a projection cannot reveal more.
 */
export function createProjection(
  context: ProjectionDeps,
  fields: readonly string[] | undefined,
): (task: Task) => TaskView {
  const { caller, deps } = context;
  const select = fields && compileSelection(fields);
  const wantsStart = fields?.includes('expectedStartMs') ?? true;
  const wantsWait = fields?.includes('wait');
  return (task) => {
    const view = toAuthorizedView(caller, task);
    const item = select?.(view) ?? view;
    const expectedStartMs = wantsStart && getExpectedStartMs(task, deps.getExpectedStartMs);
    if (expectedStartMs) Object.assign(item, { expectedStartMs });
    if (wantsWait) Object.assign(item, { wait: explainWait(context, task) });
    return item as TaskView;
  };
}

function compileSelection(fields: readonly string[]): (view: TaskView) => object {
  const paths = [...new Set(['taskId', ...fields])].map(splitField);
  const listNames = (depth: number) =>
    paths.filter(({ length }) => length === depth).map((path) => path.at(-1)!);
  const [ofView, ofRequest] = [listNames(1), listNames(2)];
  const ofLabels = ofRequest.includes('labels') ? [] : listNames(3);
  return (view) => {
    const item = pick(view, ofView);
    if (ofRequest.length + ofLabels.length === 0) return item;
    const request = pick(view.request, ofRequest);
    const { labels } = view.request;
    // A label's name is any text, also that of an inherited property.
    if (labels !== undefined && ofLabels.length > 0)
      request.labels = pick(
        labels,
        ofLabels.filter((name) => Object.hasOwn(labels, name)),
      );
    item.request = request;
    return item;
  };
}

function pick(source: object, names: readonly string[]): Fields {
  const picked: Fields = {};
  for (const name of names) {
    const value = (source as Fields)[name];
    if (value !== undefined) picked[name] = value;
  }
  return picked;
}

function explainWait(context: ProjectionDeps, task: Task): WaitView {
  const { waitingFor, quotaSetting, dependencies, downNodes, faults, tooLarge } = explainTask(
    { ...context, skipQueuePosition: true },
    task,
  );
  if (waitingFor !== 'resources')
    return { waitingFor, quotaSetting, dependencies, downNodes, faults, tooLarge };
  const { id } = task.array === undefined ? task : findNextElement(task)!;
  return { waitingFor, tooLarge, hasOthersAhead: context.deps.hasRequestsAhead(id) };
}
