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
import { formatMessage, formatNumber, pluralize } from '../../components/format.ts';
import { toSentence } from '../explanation.ts';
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

const NOTHING: Reply = { count: 0, taskIds: [] };

export function formatBulkReply({ count, skipped, alreadyRetried }: Reply, done: string): string {
  const rest =
    skipped && `; ${formatNumber(skipped.count)} skipped: ${formatMessage(skipped.reason)}`;
  const retried = alreadyRetried ? `; ${formatNumber(alreadyRetried)} retried already` : '';
  return `${formatNumber(count)} ${done}${retried}${rest ?? ''}.`;
}

function addReplies(a: Reply, b: Reply): Reply {
  const first = a.skipped ?? b.skipped;
  const skipped = first && { ...first, count: (a.skipped?.count ?? 0) + (b.skipped?.count ?? 0) };
  const sparedServices = [a, b].flatMap((one) => one.sparedServices ?? []);
  const alreadyRetried = (a.alreadyRetried ?? 0) + (b.alreadyRetried ?? 0);
  return {
    count: a.count + b.count,
    taskIds: [],
    sparedServices,
    alreadyRetried,
    ...(skipped && { skipped }),
  };
}

async function countAll(searches: readonly string[]) {
  const total = { found: 0, replies: actions.map(() => NOTHING) };
  for (const search of searches) {
    const { found, replies } = await countMatches(search);
    total.found += found;
    total.replies = total.replies.map((sum, at) => addReplies(sum, replies[at]!));
  }
  return total;
}

async function countMatches(search: string): Promise<{ found: number; replies: readonly Reply[] }> {
  const { found, counts } = await sendRequest('task.search', { search, limit: 0 });
  const dryRun = async ({ name, of }: TaskAction): Promise<Reply> => {
    if (of.every((group) => counts[group] === 0)) return NOTHING;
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

export interface BulkActionsProps {
  /** Together they match the selection, the oldest tasks first. */
  readonly searches: readonly string[];
  readonly clear: () => void;
}

export function BulkActions({ searches, clear }: BulkActionsProps): VNode {
  const subject = searches.join('\n');
  const { value, isStale, error } = usePolling(subject, () => countAll(searches), {
    everyMs: 3_000,
  });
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
    let total = NOTHING;
    // As within one request, a dependent is killed before its dependency, and retried after it.
    for (const search of name === 'kill' ? searches.toReversed() : searches) {
      // The key changes only after a reply. If one is lost, another click retries no task twice.
      const idempotencyKey = name === 'retry' ? key.current : undefined;
      try {
        const request = { do: name, search, idempotencyKey };
        total = addReplies(total, await sendRequest('task.bulk', request, BULK_OPTIONS));
      } catch (error) {
        if (total.count === 0) throw error;
        return `Only ${formatNumber(total.count)} ${done}, then: ${asApiError(error).message}.`;
      }
      key.current = newIdempotencyKey();
    }
    return formatBulkReply(total, done);
  };
  const buttons = [...shown].map((action) => {
    const { count: affected } = getReply(action);
    const onHover = () => setHovered(action);
    const needsConfirmation = action.name === 'kill' || affected > UNCONFIRMED_MAX;
    return html`<span key=${action.name} onPointerEnter=${onHover} onFocusIn=${onHover}><${Action}
      label=${`${action.label}: ${formatNumber(affected)}`}
      kind=${action.name === 'kill' ? 'danger' : undefined}
      disabled=${isStale || affected === 0}
      confirm=${needsConfirmation ? `${action.label} ${pluralize(affected, 'task')}?` : undefined}
      subject=${subject}
      run=${() => run(action)}
    /></span>`;
  });
  const spared = [...new Set(value?.replies.flatMap((reply) => reply.sparedServices ?? []))];
  const refusals = new Set(
    value?.replies.flatMap((one) => (one.count === 0 && one.skipped?.reason) || []),
  );
  const alreadyRetried = value?.replies.find((one) => one.alreadyRetried)?.alreadyRetried ?? 0;
  const commandAction = hovered ?? [...shown][0];
  return html`<div class="bulk-actions" role="group" aria-label="Actions on the selected tasks">
    <b>${value === undefined || isStale ? 'Counting …' : `${formatNumber(value.found)} selected`}</b>
    <button type="button" class="link" onClick=${clear}>Clear</button>
    ${buttons}
    ${[...refusals].map((reason) => html`<small>${toSentence(formatMessage(reason))}</small>`)}
    ${alreadyRetried > 0 && html`<small>${formatNumber(alreadyRetried)} retried already.</small>`}
    ${spared.length > 0 && html`<small>Services are left alone: ${spared.join(', ')}.</small>`}
    ${error !== undefined && !error.isTransient && html`<span class="failed">${error.message}</span>`}
    ${
      value !== undefined &&
      shown.size + spared.length + alreadyRetried === 0 &&
      html`<small>No action applies. To retry finished tasks, search for state:finished.</small>`
    }
    ${commandAction && searches.length === 1 && html`<${Command} text=${`mesozoo ${commandAction.name} --search ${quoteShellWordIfNeeded(subject)}`} />`}
  </div>`;
}
