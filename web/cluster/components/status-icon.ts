import type { VNode } from 'preact';
import { html } from '../../ui/html.ts';

export type StatusKind = 'run' | 'wait' | 'fail' | 'done' | 'warn' | 'ended';

/**
 * A status icon. Each kind has its own shape, so it does not rely on colour. Give a `label` unless
 * text appears next to it.
 */
export function StatusIcon({ kind, label }: { kind: StatusKind; label?: string }): VNode {
  return html`<i class=${`status-icon ${kind}`} role=${label && 'img'} aria-label=${label} title=${label}></i>`;
}
