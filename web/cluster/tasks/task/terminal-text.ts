import type { VNode } from 'preact';
import { html } from '../../../ui/html.ts';
import { memo } from '../../../ui/memo.ts';
import { splitByStyle } from './escapes.ts';

/** Shows text with a terminal's colours. */
export const TerminalText = memo(
  ({ text: whole }: { text: string }): VNode =>
    html`${splitByStyle(whole).map(({ classes, text }) => (classes ? html`<span class=${classes}>${text}</span>` : text))}`,
);
