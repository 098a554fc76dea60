/** A button that sends a write request. The outcome is shown next to it until the next click. */
import type { VNode } from 'preact';
import { useId, useRef, useState } from 'preact/hooks';
import { html } from '../../ui/html.ts';
import { asApiError } from '../api/api-error.ts';
import { isLive } from '../api/connection.ts';
import { leaderlessSinceMs } from '../api/permissions.ts';
import { refreshAll } from '../api/use-request.ts';
import { formatMessage } from './format.ts';

export interface ActionProps {
  readonly label: string;
  /** May resolve with a message to display. Rejects with an ApiError. */
  readonly run: () => Promise<string | undefined>;
  /** If set, the button is disabled and this text explains who has permission. */
  readonly denied?: string | undefined;
  /** Disables the button without a message. */
  readonly disabled?: boolean;
  /** A question that the user must confirm first. */
  readonly confirm?: string | undefined;
  /** What the action applies to. A change withdraws the question. By default, the question itself. */
  readonly subject?: string;
  readonly kind?: 'main' | 'danger';
}

export function Action({
  label,
  run,
  denied,
  disabled = false,
  confirm,
  subject = confirm,
  kind,
}: ActionProps): VNode {
  const [stage, setStage] = useState<'ready' | 'confirming' | 'running'>('ready');
  const [outcome, setOutcome] = useState<{ text?: string; isError?: boolean }>({});
  const button = useRef<HTMLButtonElement>(null);
  const id = useId();
  const isDisconnected = !isLive.value || leaderlessSinceMs.value !== undefined;
  const isDisabled = denied !== undefined || disabled || isDisconnected || stage === 'running';
  const askedAbout = useRef(subject);
  const isWithdrawn = askedAbout.current !== subject || confirm === undefined || disabled;
  const isConfirming = stage === 'confirming' && !isWithdrawn;
  if (stage === 'confirming' && isWithdrawn) setStage('ready');
  const handleClick = async () => {
    if (isDisabled) return;
    setOutcome({});
    askedAbout.current = subject;
    if (confirm !== undefined && !isConfirming) return setStage('confirming');
    setStage('running');
    try {
      setOutcome({ text: await run() });
    } catch (error) {
      const { definite, message } = asApiError(error);
      setOutcome({
        text: `${definite ? 'Failed' : 'Outcome unknown'}: ${formatMessage(message)}.`,
        isError: true,
      });
    } finally {
      setStage('ready');
      refreshAll();
    }
  };
  const cancel = () => {
    setStage('ready');
    button.current!.focus();
  };
  return html`<span class="action">
    <button
      ref=${button} type="button" class=${`button ${kind ?? ''}`} aria-disabled=${isDisabled} aria-describedby=${id}
      title=${isDisconnected ? 'Not connected to a leading master' : undefined}
      onClick=${(event: MouseEvent) => (isConfirming && event.detail > 1) || handleClick()}
    >${isConfirming ? `Yes, ${label[0]!.toLowerCase()}${label.slice(1)}` : label}</button>
    ${isConfirming && html`<button type="button" class="button" onClick=${cancel}>Cancel</button>`}
    <span id=${id} role="status" class=${outcome.isError ? 'failed' : isConfirming ? '' : 'small'}>
      ${isConfirming ? confirm : (denied ?? outcome.text)}
    </span>
  </span>`;
}
