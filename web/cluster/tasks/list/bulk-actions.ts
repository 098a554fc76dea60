/**
 * Bulk actions on the selected tasks. The counts come from a dry run of the same query that the
 * action sends.
 */

import type { VNode } from 'preact';
import { useRef, useState } from 'preact/hooks';
import { quoteShellWordIfNeeded } from '../../../../protocol/core/shell-quote.ts';
import type { TaskReplies } from '../../../../protocol/tasks/task-api.ts';
import { html } from '../../../ui/html.ts';
import { asApiError } from '../../api/api-error.ts';
import { sendRequest } from '../../api/connection.ts';
import { usePolling } from '../../api/use-request.ts';
import { Action } from '../../components/action.ts';
import { Command } from '../../components/command.ts';
import { formatNumber, pluralize } from '../../components/format.ts';
import { newIdempotencyKey } from '../idempotency.ts';

type Reply = TaskReplies['bulk'];

/** `of` lists the state groups to which an action applies. */
const actions = [
  {
    name: 'retry',
    label: 'Retry',
    done: 'resubmitted',
    of: ['failed', 'killed', 'finished'],
  },
  { name: 'release', label: 'Release', done: 'released', of: ['waiting'] },
  { name: 'hold', label: 'Hold', done: 'held', of: ['waiting'] },
  { name: 'kill', label: 'Kill', done: 'killed', of: ['waiting', 'running'] },
] as const;
type TaskAction = (typeof actions)[number];

/** An action on 100,000 tasks takes seconds. */
const BULK_OPTIONS = { timeoutMs: 60_000 };
/** As in the CLI, an action on more tasks needs confirmation. A kill always does. */
const UNCONFIRMED_MAX = 10;

async function countAll(search: string): Promise<{ found: number; replies: readonly Reply[] }> {
  const { found, counts } = await sendRequest('task.search', { search, limit: 0 });
  const dryRun = async ({ name, of }: TaskAction): Promise<Reply> => {
    if (of.every((group) => counts[group] === 0)) return { count: 0, taskIds: [] };
    try {
      return await sendRequest('task.bulk', { do: name, search, dryRun: true });
    } catch (error) {
      const { isTransient, message } = asApiError(error);
      if (isTransient) throw error;
      // The master refuses this action as a whole, for example a retry of too many tasks. The other
      // actions may still work, so we disable only this button and show the reason.
      return { count: 0, taskIds: [], skipped: { count: found, reason: message } };
    }
  };
  return { found, replies: await Promise.all(actions.map(dryRun)) };
}

export function BulkActions({ search, clear }: { search: string; clear: () => void }): VNode {
  const { value, isStale, error } = usePolling(search, () => countAll(search), { everyMs: 3_000 });
  const [hovered, setHovered] = useState<TaskAction>();
  // A button stays when its count drops to zero, so its outcome remains visible and the other
  // buttons do not move.
  const { current: shown } = useRef(new Set<TaskAction>());
  const key = useRef(newIdempotencyKey());
  const getReply = (action: TaskAction) => value!.replies[actions.indexOf(action)]!;
  if (value !== undefined)
    for (const action of actions)
      if (getReply(action).count > 0 || getReply(action).skipped) shown.add(action);
  const run = async ({ name, done }: TaskAction) => {
    // The key changes only after a reply. If one is lost, another click retries no task twice.
    const idempotencyKey = name === 'retry' ? key.current : undefined;
    const reply = await sendRequest(
      'task.bulk',
      { do: name, search, idempotencyKey },
      BULK_OPTIONS,
    );
    key.current = newIdempotencyKey();
    const { skipped } = reply;
    return `${formatNumber(reply.count)} ${done}${skipped ? `; ${formatNumber(skipped.count)} skipped: ${skipped.reason}` : ''}.`;
  };
  const buttons = [...shown].map((action) => {
    const { count: affected, skipped } = getReply(action);
    const onHover = () => setHovered(action);
    const needsConfirmation = action.name === 'kill' || affected > UNCONFIRMED_MAX;
    return html`<span key=${action.name} onPointerEnter=${onHover} onFocusIn=${onHover}><${Action}
      label=${`${action.label}: ${formatNumber(affected)}`}
      kind=${action.name === 'kill' ? 'danger' : undefined}
      disabled=${isStale || affected === 0}
      denied=${affected === 0 ? skipped?.reason : undefined}
      confirm=${needsConfirmation ? `${action.label} ${pluralize(affected, 'task')}?` : undefined}
      run=${() => run(action)}
    /></span>`;
  });
  const spared = [...new Set(value?.replies.flatMap((reply) => reply.sparedServices ?? []))];
  const commandAction = hovered ?? [...shown][0];
  return html`<div class="bulk-actions" role="group" aria-label="Actions on the selected tasks">
    <b>${value === undefined ? 'Counting …' : `${formatNumber(value.found)} selected`}</b>
    <button type="button" class="link" onClick=${clear}>Clear</button>
    ${buttons}
    ${spared.length > 0 && html`<small>Services are left alone: ${spared.join(', ')}.</small>`}
    ${error !== undefined && !error.isTransient && html`<span class="failed">${error.message}</span>`}
    ${
      value !== undefined &&
      shown.size + spared.length === 0 &&
      html`<small>No action applies. To retry finished tasks, search for state:finished.</small>`
    }
    ${commandAction && html`<${Command} text=${`mesozoo ${commandAction.name} --search ${quoteShellWordIfNeeded(search)}`} />`}
  </div>`;
}
