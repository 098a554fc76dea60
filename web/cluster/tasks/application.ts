/**
 * Applications, such as Spark's. Their tasks are named after the application's id, and have the
 * labels `application` (that id), `applicationName` and `applicationUrl`.
 */
import type { TaskView } from '../../../protocol/tasks/task-views.ts';
import { type Content, html } from '../../ui/html.ts';
import { useRequest } from '../api/use-request.ts';
import { buildHref } from '../navigation/route.ts';

/** Links to the list of the tasks of this task's application, and to the application's own UI. */
export function renderApplicationLinks({ request, owner }: TaskView): Content[] {
  const { application, applicationName, applicationUrl = '' } = request.labels ?? {};
  if (!application) return [];
  const href = buildHref('tasks', '', { q: `${application} owner:${owner}` });
  const links = [html`application <a href=${href}>${applicationName || application}</a>`];
  // Any user can set the label, and a `javascript:` URL would run with the viewer's login.
  if (/^https?:\/\//i.test(applicationUrl) && URL.canParse(applicationUrl))
    links.push(
      html`UI <a href=${applicationUrl} target="_blank" rel="noopener noreferrer">${new URL(applicationUrl).host}</a>`,
    );
  return links;
}

/** A line above the task list that describes the application of one of its tasks, if it has one. */
export function ApplicationHeader({ taskId }: { taskId: string }): Content {
  const { value: task } = useRequest('task.get', { taskId }, { everyMs: 0 });
  if (task === undefined || task.request.labels?.application !== task.name) return undefined;
  const properties = [...renderApplicationLinks(task), `owner ${task.owner}`];
  return html`<p class="task-properties">${properties.map((property) => html`<span>${property}</span>`)}</p>`;
}
