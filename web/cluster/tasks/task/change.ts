/**
 * Edits the settings of a waiting task that most affect its start: resources, role and priority.
 */

import type { VNode } from 'preact';
import { useState } from 'preact/hooks';
import { quoteShellWordIfNeeded } from '../../../../protocol/core/shell-quote.ts';
import type { TaskView } from '../../../../protocol/tasks/task-views.ts';
import { formatTaskNumber } from '../../../../protocol/tasks/text/task-label.ts';
import { html } from '../../../ui/html.ts';
import { sendRequest } from '../../api/connection.ts';
import { Action } from '../../components/action.ts';
import { Command } from '../../components/command.ts';
import { stripDefaults } from '../copy-as-command.ts';
import { advancedFields, mainFields, type Texts, toRequest, toTexts } from '../submit/form.ts';
import { Inputs } from '../submit/inputs.ts';

/** The option of `mesozoo change` for each field path. */
const optionsByPath: Texts = {
  'resources.cpus': '--cpus',
  'resources.mem': '--mem',
  'resources.gpus': '--gpus',
  queue: '--to-queue',
  priority: '--priority',
};
const fields = Object.keys(optionsByPath).map((path) => ({
  ...[...mainFields, ...advancedFields].find((field) => field.path === path)!,
  hint: '',
}));

export function Change({ task }: { task: TaskView }): VNode {
  const { taskId } = task;
  const [typed, setTyped] = useState<Texts>({});
  const { texts: current } = toTexts(stripDefaults(task.request));
  const changed = Object.entries(typed)
    .map(([path, text]) => [path, text.trim()] as const)
    .filter(([path, text]) => text !== '' && text !== current[path]);
  const { request, errors } = toRequest(Object.fromEntries(changed));
  const { name, ...changes } = request;
  const options = changed.map(
    ([path, text]) => `${optionsByPath[path]} ${quoteShellWordIfNeeded(text)}`,
  );
  const run = async () => {
    await sendRequest('task.change', { taskId, changes });
    setTyped({});
    return 'Changed.';
  };
  return html`<details class="change">
    <summary>Change resources, role or priority</summary>
    <div>
      <${Inputs} fields=${fields} texts=${{ ...current, ...typed }} errors=${errors}
        set=${(path: string, text: string) => setTyped({ ...typed, [path]: text })} />
      <${Action} label="Change" run=${run} disabled=${changed.length === 0 || Object.keys(errors).length > 0} />
      ${changed.length > 0 && html`<${Command} text=${`mesozoo change ${formatTaskNumber(task)} ${options.join(' ')}`} />`}
    </div>
  </details>`;
}
