/** Offers the events that a run's active states handle, and sends one. */
import type { VNode } from 'preact';
import { useRef, useState } from 'preact/hooks';
import type { RunView } from '../../../protocol/workflows/run-views.ts';
import type { WorkflowEvent } from '../../../protocol/workflows/transitions.ts';
import type { EventOutcome } from '../../../protocol/workflows/workflow-api.ts';
import type { ChartGraph } from '../../chart/graph.ts';
import { listOfferedEvents } from '../../chart/runs.ts';
import { html } from '../../ui/html.ts';
import { sendRequest } from '../api/connection.ts';
import { Action } from '../components/action.ts';
import { Panel } from '../components/panel.ts';
import { newIdempotencyKey } from '../tasks/idempotency.ts';

/** Shorter than the time for which the page waits for any reply. */
const OUTCOME_SECONDS = 2;

const outcomeTexts: Readonly<Record<EventOutcome, string>> = {
  taken: 'The machine has taken it.',
  ignored: 'The machine has ignored it: a guard has refused it, or its state does not handle it.',
  queued: 'It is stored, and will be applied when a worker can.',
};

export function Events({ run, graph }: { run: RunView; graph: ChartGraph | undefined }): VNode {
  const [text, setText] = useState('');
  const [otherType, setOtherType] = useState('');
  // A button disappears with its state, so it cannot show the outcome.
  const [outcome, setOutcome] = useState<string>();
  const unanswered = useRef(new Map<string, string>()).current;
  const payload = parsePayload(text);
  const isInvalid = typeof payload === 'string';
  const send = (type: string) => async () => {
    const event: WorkflowEvent = { ...(payload as object), type };
    const json = JSON.stringify(event);
    // A second click after a lost reply must not send a second event.
    const idempotencyKey = unanswered.get(json) ?? newIdempotencyKey();
    unanswered.set(json, idempotencyKey);
    setOutcome(undefined);
    const request = { taskId: run.taskId, event, idempotencyKey, timeoutSeconds: OUTCOME_SECONDS };
    const reply = await sendRequest('workflow.send', request);
    unanswered.delete(json);
    setOutcome(`Sent ${type}. ${outcomeTexts[reply.outcome]}`);
    return undefined;
  };
  const offered = graph ? listOfferedEvents(graph, run.states) : [];
  const read = ({ currentTarget }: Event) => (currentTarget as HTMLInputElement).value;
  return html`<${Panel} title="Send an event" class="events"><div class="pad">
    ${graph && offered.length === 0 && html`<p class="small">The active states name no event.</p>`}
    ${
      offered.length > 0 &&
      html`<div class="buttons">${offered.map(
        ({ type, isGuarded }) =>
          html`<${Action} key=${type} label=${isGuarded ? `${type} [guarded]` : type} disabled=${isInvalid} run=${send(type)} />`,
      )}</div>`
    }
    <p role="status">${outcome}</p>
    <details>
      <summary>${text.trim() === '' ? 'Add a payload, or send another event' : 'With a payload'}</summary>
      <label>Payload, as a JSON object
        <textarea class="field" rows="3" spellcheck=${false} value=${text} aria-invalid=${isInvalid} onInput=${(event: Event) => setText(read(event))} />
      </label>
      ${isInvalid && html`<p class="failed" role="alert">${payload}</p>`}
      <div class="buttons">
        <input class="field" aria-label="Type of another event" placeholder="Another event" maxlength="256" spellcheck=${false}
          value=${otherType} onInput=${(event: Event) => setOtherType(read(event))} />
        <${Action} label="Send" disabled=${isInvalid || otherType.trim() === ''} run=${send(otherType.trim())} />
      </div>
    </details>
  </div><//>`;
}

/** Returns the fields, or why the text is refused. */
function parsePayload(text: string): object | string {
  if (text.trim() === '') return {};
  try {
    const value: unknown = JSON.parse(text);
    if (typeof value !== 'object' || value === null || Array.isArray(value))
      return 'The payload must be an object, such as {"reason": "too late"}.';
    return 'type' in value ? 'Remove "type" from the payload: the button sets it.' : value;
  } catch (error) {
    return `The payload is not JSON: ${(error as Error).message}.`;
  }
}
