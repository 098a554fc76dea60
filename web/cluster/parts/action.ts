/** A button that changes something. What came of it stands where it is, until it is pressed again. */
import type { VNode } from 'preact';
import { useId, useRef, useState } from 'preact/hooks';
import { html } from '../../view/html.ts';
import { isLive } from '../link/link.ts';
import { asRefusal } from '../link/refusal.ts';
import { leaderlessSinceMs } from '../link/rights.ts';
import { askAllAgain } from '../link/use-asked.ts';

export interface ActionProps {
  readonly label: string;
  /** Resolves with the outcome in words, where there is more to say than the view shows. Rejects with a Refusal. */
  readonly run: () => Promise<string | undefined>;
  /** Who may, where this person may not: the button stays, off. */
  readonly denied?: string | undefined;
  /** Off without a word: there is nothing to do, or the view says why. */
  readonly isIdle?: boolean;
  /** Is asked before it is done. */
  readonly confirm?: string | undefined;
  readonly kind?: 'main' | 'harm';
}

export function Action({ label, run, denied, isIdle = false, confirm, kind }: ActionProps): VNode {
  const [stage, setStage] = useState<'ready' | 'asking' | 'running'>('ready');
  const [outcome, setOutcome] = useState<{ text?: string; isBad?: boolean }>({});
  const button = useRef<HTMLButtonElement>(null);
  const id = useId();
  const isCutOff = !isLive.value || leaderlessSinceMs.value !== undefined;
  const isOff = denied !== undefined || isIdle || isCutOff || stage === 'running';
  const press = async () => {
    if (isOff) return;
    setOutcome({});
    if (confirm !== undefined && stage === 'ready') return setStage('asking');
    setStage('running');
    try {
      setOutcome({ text: await run() });
    } catch (error) {
      const { definite, message } = asRefusal(error);
      setOutcome({ text: `${definite ? 'Not done' : 'Not sure'}: ${message}.`, isBad: true });
    } finally {
      setStage('ready');
      askAllAgain();
    }
  };
  const cancel = () => {
    setStage('ready');
    button.current!.focus();
  };
  const isAsking = stage === 'asking';
  return html`<span class="action">
    <button
      ref=${button} type="button" class=${`button ${kind ?? ''}`} aria-disabled=${isOff} aria-describedby=${id}
      title=${isCutOff ? 'Waits for the connection to a leading master' : undefined}
      onClick=${(event: MouseEvent) => (isAsking && event.detail > 1) || press()}
    >${isAsking ? `Yes, ${label[0]!.toLowerCase()}${label.slice(1)}` : label}</button>
    ${isAsking && html`<button type="button" class="button" onClick=${cancel}>No</button>`}
    <span id=${id} role="status" class=${outcome.isBad ? 'failed' : isAsking ? '' : 'small'}>
      ${isAsking ? confirm : (denied ?? outcome.text)}
    </span>
  </span>`;
}
