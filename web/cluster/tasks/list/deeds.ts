/** What can be done with the chosen tasks: counted by the master, from the very words that the deed is then sent with. */
import type { VNode } from 'preact';
import { useRef, useState } from 'preact/hooks';
import type { TaskReplies } from '../../../../protocol/tasks/task-api.ts';
import type { SearchReply } from '../../../../protocol/tasks/task-search.ts';
import { html } from '../../../view/html.ts';
import { ask } from '../../link/link.ts';
import { asRefusal } from '../../link/refusal.ts';
import { useLoaded } from '../../link/use-asked.ts';
import { Action } from '../../parts/action.ts';
import { Command } from '../../parts/command.ts';
import { count, plural } from '../../parts/words.ts';
import { newIdempotencyKey } from '../idempotency.ts';
import { quoted } from '../same-as.ts';

type Reply = TaskReplies['many'];

/** With the states of which there must be a task. */
const deeds = [
  {
    name: 'retry',
    label: 'Try again',
    done: 'submitted again',
    of: ['failed', 'killed', 'finished'],
  },
  { name: 'release', label: 'Release', done: 'released', of: ['waiting'] },
  { name: 'hold', label: 'Hold', done: 'held', of: ['waiting'] },
  { name: 'kill', label: 'Kill', done: 'killed', of: ['waiting', 'running'] },
] as const;
type Deed = (typeof deeds)[number];

/** A hundred thousand tasks take seconds. */
const PATIENCE = { timeoutMs: 60_000 };
/** More are asked about, as by the command; a kill always is. */
const UNASKED_MAX = 10;

async function countAll(search: string): Promise<{ found: number; replies: readonly Reply[] }> {
  const { found, counts } = await ask<SearchReply>('task.search', { search, limit: 0 });
  const tryOut = async ({ name, of }: Deed): Promise<Reply> => {
    if (of.every((group) => counts[group] === 0)) return { count: 0, taskIds: [] };
    try {
      return await ask<Reply>('task.many', { do: name, search, dryRun: true });
    } catch (error) {
      const { isPassing, message } = asRefusal(error);
      if (isPassing) throw error;
      return { count: 0, taskIds: [], leftOut: { count: found, why: message } };
    }
  };
  return { found, replies: await Promise.all(deeds.map(tryOut)) };
}

export function Deeds({ search, clear }: { search: string; clear: () => void }): VNode {
  const { value, isStale, error } = useLoaded(search, () => countAll(search), { everyMs: 3_000 });
  const [pointedAt, setPointedAt] = useState<Deed>();
  // A button stays when its count falls to nothing: its outcome stands beside it, and the others keep their places.
  const { current: shown } = useRef(new Set<Deed>());
  const key = useRef(newIdempotencyKey());
  const replyOf = (deed: Deed) => value!.replies[deeds.indexOf(deed)]!;
  if (value !== undefined)
    for (const deed of deeds) if (replyOf(deed).count > 0 || replyOf(deed).leftOut) shown.add(deed);
  const run = async ({ name, done }: Deed) => {
    const idempotencyKey = name === 'retry' ? key.current : undefined;
    const reply = await ask<Reply>('task.many', { do: name, search, idempotencyKey }, PATIENCE);
    key.current = newIdempotencyKey();
    const { leftOut } = reply;
    return `${count(reply.count)} ${done}${leftOut ? `; ${count(leftOut.count)} left out: ${leftOut.why}` : ''}.`;
  };
  const buttons = [...shown].map((deed) => {
    const { count: meant, leftOut } = replyOf(deed);
    const point = () => setPointedAt(deed);
    const isAsked = deed.name === 'kill' || meant > UNASKED_MAX;
    return html`<span key=${deed.name} onPointerEnter=${point} onFocusIn=${point}><${Action}
      label=${`${deed.label}: ${count(meant)}`}
      kind=${deed.name === 'kill' ? 'harm' : undefined}
      isIdle=${isStale || meant === 0}
      denied=${meant === 0 ? leftOut?.why : undefined}
      confirm=${isAsked ? `${deed.label} ${plural(meant, 'task')}?` : undefined}
      run=${() => run(deed)}
    /></span>`;
  });
  const spelled = pointedAt ?? [...shown][0];
  return html`<div class="deeds" role="group" aria-label="What to do with the chosen tasks">
    <b>${value === undefined ? 'Counting …' : `${count(value.found)} chosen`}</b>
    <button type="button" class="link" onClick=${clear}>Clear</button>
    ${buttons}
    ${error !== undefined && !error.isPassing && html`<span class="failed">${error.message}</span>`}
    ${
      value !== undefined &&
      shown.size === 0 &&
      html`<small>Nothing to do with these. What has finished is tried again with state:finished.</small>`
    }
    ${spelled && html`<${Command} text=${`mesozoo ${spelled.name} --search ${quoted(search)}`} />`}
  </div>`;
}
