/** The panels of the task view that only a call of a function has. */

import type { VNode } from 'preact';
import { formatDuration } from '../../../../protocol/core/format.ts';
import { type AttemptId, getTaskId } from '../../../../protocol/core/ids.ts';
import { AUTOMATIC_KEY_PREFIX } from '../../../../protocol/tasks/history-api.ts';
import type { TaskView } from '../../../../protocol/tasks/task-views.ts';
import { type Content, html } from '../../../ui/html.ts';
import { useRequest } from '../../api/use-request.ts';
import { Json, ThrownError } from '../../components/json.ts';
import { Panel } from '../../components/panel.ts';
import { buildHref, route } from '../../navigation/route.ts';
import { parseInteger } from './output.ts';

type Props = { readonly task: TaskView };

/** Shows the attempt whose output is shown. */
export function CallData({ task }: Props): Content {
  const { attempts, attempt, earlierAttempts = [], request, redacted } = task;
  if (redacted) return undefined;
  const number = parseInteger(route.value.query.try, 1, attempts) ?? attempts;
  const { result, error, progress } =
    (number === attempts ? attempt : earlierAttempts.at(number - attempts)) ?? {};
  const note = attempts > 1 && `of attempt ${number}`;
  const renderValue = (title: string, value: unknown, note?: Content) =>
    value !== undefined &&
    html`<${Panel} title=${title} note=${note}><${Json} label=${title} value=${value} /><//>`;
  return html`${error && html`<${Panel} title="Error" note=${note}><${ThrownError} error=${error} /><//>`}
    ${renderValue('Result', result, note)}
    ${renderValue('Progress', progress, note)}
    ${renderValue('Input', request.input)}`;
}

export function CallSettings({ task: { request, attempt } }: Props): VNode {
  const { function: called, timeoutSeconds, throttle, idempotencyKey, labels = {} } = request;
  const link = (text: string, q: string) =>
    html`<a class="link" href=${buildHref('tasks', '', { q })}>${text}</a>`;
  const limits = [
    throttle?.atOnce && `${throttle.atOnce} at once`,
    throttle?.perSecond && `${throttle.perSecond} per second`,
  ];
  const rows: Record<string, Content> = {
    Function: link(called!, `function:${called!.split('@', 1)[0]}`),
    Worker:
      attempt?.worker &&
      html`<a class="link" href=${buildHref('task', getTaskId(attempt.worker as AttemptId))}>${getTaskId(attempt.worker as AttemptId)}</a>`,
    'Time limit': timeoutSeconds && formatDuration(timeoutSeconds * 1000),
    Throttle: throttle && `${throttle.key}: ${limits.filter(Boolean).join(', ')}`,
    Key: !idempotencyKey?.startsWith(AUTOMATIC_KEY_PREFIX) && idempotencyKey,
    Labels: Object.entries(labels)
      .map((pair) => pair.join('='))
      .join(', '),
  };
  return html`<${Panel} title="Call"><dl class="properties">
    ${Object.entries(rows).map(([title, value]) => value && html`<dt>${title}</dt><dd>${value}</dd>`)}
  </dl><//>`;
}

/** Only `workflow.get` tells whether a call is a run: it refuses any other. */
export function RunLink({ task: { taskId } }: Props): Content {
  const { value: run } = useRequest('workflow.get', { taskId }, { everyMs: 0 });
  return (
    run &&
    html`<p class="panel run-link">This task is a run of the workflow ${run.workflow}.${' '}
      <a href=${buildHref('run', taskId)}>View ${run.id === undefined ? 'the run' : `run ${run.id}`}</a></p>`
  );
}
