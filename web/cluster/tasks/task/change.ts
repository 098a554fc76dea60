/**
 * Edits the settings of a waiting task that most affect its start: resources, role and priority.
 */

import type { VNode } from 'preact';
import { useState } from 'preact/hooks';
import { quoteShellWordIfNeeded } from '../../../../protocol/core/shell-quote.ts';
import type { TaskView } from '../../../../protocol/tasks/task-views.ts';
import { formatTaskNumber } from '../../../../protocol/tasks/text/task-label.ts';
import { html } from '../../../ui/html.ts';
import { asApiError } from '../../api/api-error.ts';
import { sendRequest } from '../../api/connection.ts';
import { Action } from '../../components/action.ts';
import { Command } from '../../components/command.ts';
import { stripDefaults } from '../copy-as-command.ts';
import {
  advancedFields,
  mainFields,
  type Texts,
  toFieldError,
  toRequest,
  toTexts,
} from '../submit/form.ts';
import { Inputs } from '../submit/inputs.ts';

/** The option of `mesozoo change` for each field path. */
const optionsByPath: Texts = {
  'resources.cpus': '--cpus',
  'resources.mem': '--mem',
  'resources.gpus': '--gpus',
  queue: '--to-queue',
  priority: '--priority',
};

/** What an emptied field means. A task's memory cannot be taken away again. */
const defaults: Texts = {
  'resources.cpus': '1',
  'resources.gpus': '0',
  queue: 'default',
  priority: '0',
};

const fields = Object.keys(optionsByPath).map((path) => ({
  ...[...mainFields, ...advancedFields].find((field) => field.path === path)!,
  hint: path in defaults ? `Empty: ${defaults[path]}` : '',
}));

const readTexts = ({ request }: TaskView) => toTexts(stripDefaults(request)).texts;
const parse = (path: string, text = defaults[path] ?? '') =>
  JSON.stringify(toRequest({ [path]: text }));

export function Change({ task }: { task: TaskView }): VNode {
  const { taskId } = task;
  const [typed, setTyped] = useState<Texts>({});
  const [rejected, setRejected] = useState<Texts>();
  const current = readTexts(task);
  const changed = Object.entries(typed)
    .map(([path, text]) => [path, text.trim() || (defaults[path] ?? '')] as const)
    .filter(([path, text]) => parse(path, text) !== parse(path, current[path]));
  const { request, errors: parseErrors } = toRequest(Object.fromEntries(changed));
  const errors = { ...parseErrors };
  for (const [path, text] of changed)
    if (text === '')
      errors[path] = 'it cannot be removed: enter a size, or submit a copy without it';
  const isValid = changed.length > 0 && Object.keys(errors).length === 0;
  const { name, ...changes } = request;
  const options = changed.map(
    ([path, text]) => `${optionsByPath[path]} ${quoteShellWordIfNeeded(text)}`,
  );
  const run = async () => {
    try {
      await sendRequest('task.change', { taskId, changes });
    } catch (error) {
      const { code, message, field } = asApiError(error);
      const fieldError = toFieldError({ code, message, field: field?.replace('changes.', '') });
      if (fieldError === undefined) throw error;
      setRejected(fieldError);
      return 'Not changed: correct the marked field.';
    }
    setTyped({});
    // Other values may change too, such as the memory that follows a role's default.
    const now = readTexts(await sendRequest('task.get', { taskId }));
    const results = fields
      .filter(({ path }) => parse(path, now[path]) !== parse(path, current[path]))
      .map(({ path, label }) => `${label}: ${now[path] ?? defaults[path] ?? 'no limit'}`);
    return results.length > 0 ? `Changed. ${results.join(', ')}.` : 'Nothing has changed.';
  };
  const set = (path: string, text: string) => {
    setTyped({ ...typed, [path]: text });
    setRejected(undefined);
  };
  return html`<details class="change">
    <summary>Change resources, role or priority</summary>
    <div>
      <${Inputs} fields=${fields} texts=${{ ...current, ...typed }} errors=${{ ...rejected, ...errors }} set=${set} />
      <${Action} label="Change" run=${run} disabled=${!isValid} />
      ${isValid && html`<${Command} text=${`mesozoo change ${formatTaskNumber(task)} ${options.join(' ')}`} />`}
    </div>
  </details>`;
}
