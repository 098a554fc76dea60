import type { VNode } from 'preact';
import { html } from '../../view/html.ts';

export type MarkKind = 'run' | 'wait' | 'fail' | 'done' | 'warn' | 'ended';

/** Each state has its shape, so that colour is never needed. Its word stands beside it, or is the `label`. */
export function Mark({ kind, label }: { kind: MarkKind; label?: string }): VNode {
  return html`<i class=${`mark ${kind}`} role=${label && 'img'} aria-label=${label} title=${label}></i>`;
}
