/** The Submit view: a form, its dry run, and the equivalent CLI command and NATS request. */
import { signal } from '@preact/signals';
import type { VNode } from 'preact';
import { useEffect, useMemo, useRef, useState } from 'preact/hooks';
import type { PlanReply } from '../../../../protocol/tasks/task-views.ts';
import { type Content, html } from '../../../ui/html.ts';
import { type ApiError, asApiError } from '../../api/api-error.ts';
import { sendRequest, session } from '../../api/connection.ts';
import { onUserChange } from '../../api/permissions.ts';
import { type RequestState, useRequest } from '../../api/use-request.ts';
import { Action } from '../../components/action.ts';
import { Command } from '../../components/command.ts';
import { Panel } from '../../components/panel.ts';
import { buildHref, navigate, route, setQuery } from '../../navigation/route.ts';
import { formatNatsRequest, formatSubmitCommand, stripDefaults } from '../copy-as-command.ts';
import { SchedulingExplanation, toSentence } from '../explanation.ts';
import { newIdempotencyKey } from '../idempotency.ts';
import {
  advancedFields,
  type Field,
  mainFields,
  type Texts,
  toFieldError,
  toRequest,
  toTexts,
} from './form.ts';
import { Inputs } from './inputs.ts';

const TYPING_MS = 250;

/**
 * Survives navigation, but stays out of the URL: a command may contain data that must not enter the
 * browser history.
 */
const draft = signal<Texts>({});
onUserChange(() => {
  draft.value = {};
});

export function Submit(): VNode {
  const texts = draft.value;
  const copied = useCopiedTask(route.value.query.from);
  const { request, errors: parseErrors } = toRequest(texts);
  const body = JSON.stringify(request);
  const hasProgram = (request.command ?? request.image) !== undefined;
  const isValid = hasProgram && Object.keys(parseErrors).length === 0;
  const settled = useDebounced(body);
  const plan = useRequest('task.plan', isValid && settled === body ? request : undefined, {
    everyMs: 3_000,
  });
  const [rejected, setRejected] = useState<{ body: string; apiError: ApiError }>();
  const [wasSubmitted, setSubmitted] = useState(false);
  // Resubmitting after a lost reply returns the same task.
  const idempotencyKey = useMemo(newIdempotencyKey, [body]);
  const apiError = rejected?.body === body ? rejected.apiError : plan.error;
  const errors: Texts = {
    ...(apiError && toFieldError(apiError)),
    ...parseErrors,
    ...(wasSubmitted &&
      !hasProgram && { command: 'Enter a command, or an image that has a default command.' }),
  };

  const form = useRef<HTMLFormElement>(null);
  const [rejections, setRejections] = useState(0);
  useEffect(() => {
    form
      .current!.querySelector<HTMLElement>(rejections === 0 ? 'textarea' : '[aria-invalid=true]')
      ?.focus();
  }, [rejections]);
  const submit = async () => {
    setSubmitted(true);
    try {
      if (isValid) {
        const { taskId } = await sendRequest('task.submit', {
          ...request,
          idempotencyKey,
        });
        return void navigate(buildHref('task', taskId));
      }
    } catch (error) {
      if (toFieldError(asApiError(error)) === undefined) throw error;
      setRejected({ body, apiError: asApiError(error) });
    }
    setRejections(rejections + 1);
    return 'Not submitted: correct the marked field.';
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
    html`<${Inputs} fields=${fields} texts=${texts} errors=${errors} set=${set} />`;
  const [isMoreOpen, setMoreOpen] = useState(false);
  const hasMore = advancedFields.some(({ path }) => texts[path]);
  useEffect(() => setMoreOpen((isOpen) => isOpen || hasMore), [hasMore, rejections]);
  return html`<div class="columns submit">
    <form ref=${form} class="panel" aria-labelledby="submit-title" onKeyDown=${onKeyDown} onSubmit=${(event: Event) => event.preventDefault()}>
      <header><h2 id="submit-title">Submit a task</h2></header>
      <div class="pad">
        ${copied && html`<p class="copied" role="status">${copied}</p>`}
        ${inputs(mainFields)}
        <details open=${isMoreOpen} onToggle=${({ newState }: ToggleEvent) => setMoreOpen(newState === 'open')}>
          <summary>Container, array, dependencies, environment</summary>
          ${inputs(advancedFields)}
        </details>
        <div class="send">
          <${Action} label="Submit" kind="main" run=${submit} />
          <small class="wide-only">or Ctrl+Enter</small>
          <span class="space"></span>
          <button type="button" class="link" onClick=${() => {
            draft.value = {};
            setSubmitted(false);
          }}>Clear the form</button>
        </div>
      </div>
    </form>
    <div class="column">
      <${Panel} title="Dry run" class="plan">
        <div role="status"><${Plan} plan=${plan} isValid=${isValid} hasProgram=${hasProgram} /></div>
      <//>
      <${Panel} title="CLI command"><div class="pad"><${Command} text=${formatSubmitCommand(request).text} /></div><//>
      <${Panel} title="NATS request">
        <div class="pad">${session.value && html`<${Command} text=${formatNatsRequest(request, session.value)} />`}</div>
      <//>
    </div>
  </div>`;
}

function Plan(props: {
  plan: RequestState<PlanReply>;
  isValid: boolean;
  hasProgram: boolean;
}): Content {
  const { value, error } = props.plan;
  const renderNote = (text: string) => html`<p class="pad small">${text}</p>`;
  if (!props.hasProgram)
    return renderNote('Enter a command to see where the task would run, or why it would wait.');
  if (!props.isValid || (error && toFieldError(error)))
    return renderNote('The request is invalid: correct the marked field.');
  if (error !== undefined)
    return renderNote(
      `${error.isTransient ? 'Dry run unavailable' : 'The request would be rejected'}: ${error.message}.`,
    );
  if (value === undefined) return renderNote('Loading …');
  return html`<${SchedulingExplanation} reply=${value.runsNow ? { summary: value.summary } : value} />`;
}

/** Returns the text as of the last pause in typing. */
function useDebounced(text: string): string {
  const [settled, setSettled] = useState(text);
  useEffect(() => {
    const timer = setTimeout(() => setSettled(text), TYPING_MS);
    return () => clearTimeout(timer);
  }, [text]);
  return settled;
}

/** Fills the form from an existing task, once. Returns a status message. */
function useCopiedTask(taskId: string | undefined): string | undefined {
  const { value: task, error } = useRequest('task.get', taskId ? { taskId } : undefined, {
    everyMs: 0,
  });
  const [message, setMessage] = useState<string>();
  useEffect(() => {
    if (task === undefined) return;
    const { texts, omitted } = toTexts(stripDefaults(task.request));
    // Another user's task may be `redacted`, and then lacks its command. Only an agent can decrypt
    // the values in a `payload`.
    const lost = [
      ...omitted,
      ...(task.redacted ? ['its command'] : []),
      ...(task.payload ? ['its submitted variables and files'] : []),
    ];
    draft.value = texts;
    setMessage(
      `Copied from ${task.name} (owner ${task.owner})${lost.length > 0 ? `, without ${lost.join(', ')}` : ''}.`,
    );
    setQuery({ from: undefined }, { replace: true });
  }, [task]);
  return error === undefined ? message : toSentence(error.message);
}
