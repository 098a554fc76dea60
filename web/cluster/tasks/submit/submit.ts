/** The view Submit: a form, and beside it what would become of it, and the same as a command and as a NATS request. */
import { signal } from '@preact/signals';
import type { VNode } from 'preact';
import { useEffect, useMemo, useRef, useState } from 'preact/hooks';
import type { PlanReply, TaskReplies, TaskView } from '../../../../protocol/tasks/task-api.ts';
import { type Content, html } from '../../../view/html.ts';
import { address, go, hrefOf, setQuery } from '../../frame/address.ts';
import { ask, session } from '../../link/link.ts';
import { asRefusal, type Refusal } from '../../link/refusal.ts';
import { type Asked, useAsked } from '../../link/use-asked.ts';
import { Action } from '../../parts/action.ts';
import { Command } from '../../parts/command.ts';
import { Panel } from '../../parts/panel.ts';
import { asSentence, Why } from '../explanation.ts';
import { newIdempotencyKey } from '../idempotency.ts';
import { commandOf, natsRequestOf, shortened } from '../same-as.ts';
import {
  type Field,
  furtherFields,
  mainFields,
  placeOf,
  requestOf,
  type Texts,
  textsOf,
} from './form.ts';
import { Inputs } from './inputs.ts';

const TYPING_MS = 250;

/** Outlives the view, and is in no address: a command may hold what no history of a browser should. */
const draft = signal<Texts>({});

export function Submit(): VNode {
  const texts = draft.value;
  const copied = useCopiedTask(address.value.query.from);
  const { request, problems: unread } = requestOf(texts);
  const body = JSON.stringify(request);
  const hasProgram = (request.command ?? request.image) !== undefined;
  const isRead = hasProgram && Object.keys(unread).length === 0;
  const settled = useSettled(body);
  const plan = useAsked<PlanReply>('task.plan', isRead && settled === body ? request : undefined, {
    everyMs: 3_000,
  });
  const [refused, setRefused] = useState<{ body: string; refusal: Refusal }>();
  const [wasPressed, setPressed] = useState(false);
  // Pressed again after a lost answer, it finds the same task.
  const idempotencyKey = useMemo(newIdempotencyKey, [body]);
  const refusal = refused?.body === body ? refused.refusal : plan.error;
  const problems: Texts = {
    ...(refusal && placeOf(refusal)),
    ...unread,
    ...(wasPressed && !hasProgram && { command: 'Give a command, or an image that has one.' }),
  };

  const form = useRef<HTMLFormElement>(null);
  const [mends, setMends] = useState(0);
  useEffect(() => {
    form
      .current!.querySelector<HTMLElement>(mends === 0 ? 'textarea' : '[aria-invalid=true]')
      ?.focus();
  }, [mends]);
  const submit = async () => {
    setPressed(true);
    try {
      if (isRead) {
        const { taskId } = await ask<TaskReplies['submit']>('task.submit', {
          ...request,
          idempotencyKey,
        });
        return void go(hrefOf('task', taskId));
      }
    } catch (error) {
      if (placeOf(asRefusal(error)) === undefined) throw error;
      setRefused({ body, refusal: asRefusal(error) });
    }
    setMends(mends + 1);
    return 'Not submitted: a field says why.';
  };
  const onKeyDown = (event: KeyboardEvent) => {
    const isInLine = (event.target as HTMLElement).matches('input:not([type=checkbox])');
    if (event.key !== 'Enter' || !(isInLine || event.ctrlKey || event.metaKey)) return;
    event.preventDefault();
    form.current!.querySelector<HTMLElement>('.action button')!.click();
  };
  const set = (path: string, text: string) => {
    draft.value = { ...draft.value, [path]: text };
  };
  const inputs = (fields: readonly Field[]) =>
    html`<${Inputs} fields=${fields} texts=${texts} problems=${problems} set=${set} />`;
  const [isMoreOpen, setMoreOpen] = useState(false);
  const hasMore = furtherFields.some(({ path }) => texts[path]);
  useEffect(() => setMoreOpen((isOpen) => isOpen || hasMore), [hasMore, mends]);
  return html`<div class="columns submit">
    <form ref=${form} class="panel" aria-labelledby="submit-title" onKeyDown=${onKeyDown} onSubmit=${(event: Event) => event.preventDefault()}>
      <header><h2 id="submit-title">Submit a task</h2></header>
      <div class="pad">
        ${copied && html`<p class="copied" role="status">${copied}</p>`}
        ${inputs(mainFields)}
        <details open=${isMoreOpen} onToggle=${({ newState }: ToggleEvent) => setMoreOpen(newState === 'open')}>
          <summary>Container, array, dependencies, environment</summary>
          ${inputs(furtherFields)}
        </details>
        <div class="send">
          <${Action} label="Submit" kind="main" run=${submit} />
          <small class="wide">or Ctrl+Enter</small>
          <span class="space"></span>
          <button type="button" class="link" onClick=${() => {
            draft.value = {};
            setPressed(false);
          }}>Empty the form</button>
        </div>
      </div>
    </form>
    <div class="column">
      <${Panel} title="If it was submitted now" class="plan">
        <div role="status"><${Plan} plan=${plan} isRead=${isRead} hasProgram=${hasProgram} /></div>
      <//>
      <${Panel} title="As a command"><div class="pad"><${Command} text=${commandOf(request).text} /></div><//>
      <${Panel} title="As a NATS request">
        <div class="pad">${session.value && html`<${Command} text=${natsRequestOf(request, session.value)} />`}</div>
      <//>
    </div>
  </div>`;
}

function Plan(props: { plan: Asked<PlanReply>; isRead: boolean; hasProgram: boolean }): Content {
  const { value, error } = props.plan;
  const say = (words: string) => html`<p class="pad small">${words}</p>`;
  if (!props.hasProgram)
    return say('With a command, this says where it would run, or why it would wait.');
  if (!props.isRead || (error && placeOf(error)))
    return say('It would be refused: a field says why.');
  if (error !== undefined)
    return say(
      `${error.isPassing ? 'This is not known' : 'It would be refused'}: ${error.message}.`,
    );
  if (value === undefined) return say('Asking …');
  return html`<${Why} reply=${value.runsNow ? { why: value.why } : value} />`;
}

/** What it was when the typing paused. */
function useSettled(text: string): string {
  const [settled, setSettled] = useState(text);
  useEffect(() => {
    const timer = setTimeout(() => setSettled(text), TYPING_MS);
    return () => clearTimeout(timer);
  }, [text]);
  return settled;
}

/** Fills the form from that task, once; says what came of it. */
function useCopiedTask(taskId: string | undefined): string | undefined {
  const { value: task, error } = useAsked<TaskView>('task.get', taskId ? { taskId } : undefined, {
    everyMs: 0,
  });
  const [words, setWords] = useState<string>();
  useEffect(() => {
    if (task === undefined) return;
    const { texts, leftOut } = textsOf(shortened(task.request));
    const lost = [
      ...leftOut,
      ...(task.withheld ? ['its command'] : []),
      ...(task.brought ? ['the variables and files that it brought'] : []),
    ];
    draft.value = texts;
    setWords(
      `Filled from ${task.name} of ${task.owner}${lost.length > 0 ? `, without ${lost.join(', ')}` : ''}.`,
    );
    setQuery({ from: undefined }, { replace: true });
  }, [task]);
  return error === undefined ? words : asSentence(error.message);
}
