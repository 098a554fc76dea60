/** What most often lets a waiting task start sooner: asking for less, or another role or priority. */
import type { VNode } from 'preact';
import { useState } from 'preact/hooks';
import type { TaskView } from '../../../../protocol/tasks/task-api.ts';
import { html } from '../../../view/html.ts';
import { ask } from '../../link/link.ts';
import { Action } from '../../parts/action.ts';
import { Command } from '../../parts/command.ts';
import { quoted, shortened } from '../same-as.ts';
import { furtherFields, mainFields, requestOf, type Texts, textsOf } from '../submit/form.ts';
import { Inputs } from '../submit/inputs.ts';

/** By the path of the field: its option of `mesozoo change`. */
const optionOf: Texts = {
  'resources.cpus': '--cpus',
  'resources.mem': '--mem',
  'resources.gpus': '--gpus',
  queue: '--to-queue',
  priority: '--priority',
};
const fields = Object.keys(optionOf).map((path) => ({
  ...[...mainFields, ...furtherFields].find((field) => field.path === path)!,
  hint: '',
}));

export function Change({ task }: { task: TaskView }): VNode {
  const { taskId } = task;
  const [typed, setTyped] = useState<Texts>({});
  const { texts: present } = textsOf(shortened(task.request));
  const changed = Object.entries(typed)
    .map(([path, text]) => [path, text.trim()] as const)
    .filter(([path, text]) => text !== '' && text !== present[path]);
  const { request, problems } = requestOf(Object.fromEntries(changed));
  const { name, ...changes } = request;
  const options = changed.map(([path, text]) => `${optionOf[path]} ${quoted(text)}`);
  const run = async () => {
    await ask('task.change', { taskId, changes });
    setTyped({});
    return 'Changed.';
  };
  return html`<details class="change">
    <summary>Change what it asks for</summary>
    <div>
      <${Inputs} fields=${fields} texts=${{ ...present, ...typed }} problems=${problems}
        set=${(path: string, text: string) => setTyped({ ...typed, [path]: text })} />
      <${Action} label="Change" run=${run} isIdle=${changed.length === 0 || Object.keys(problems).length > 0} />
      ${changed.length > 0 && html`<${Command} text=${`mesozoo change ${taskId} ${options.join(' ')}`} />`}
    </div>
  </details>`;
}
