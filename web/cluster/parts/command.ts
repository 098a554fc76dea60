import type { VNode } from 'preact';
import { useRef, useState } from 'preact/hooks';
import { html } from '../../view/html.ts';

/** The same for a terminal, to be copied. */
export function Command({ text }: { text: string }): VNode {
  const [copied, setCopied] = useState<string>();
  const shown = useRef<HTMLElement>(null);
  const copy = () => {
    // navigator.clipboard is only there with TLS, or on localhost.
    getSelection()!.selectAllChildren(shown.current!);
    if (document.execCommand('copy')) setCopied(text);
  };
  return html`<div class="command">
    <pre ref=${shown}>${text}</pre>
    <button type="button" class="link" onClick=${copy}>${copied === text ? 'Copied' : 'Copy'}</button>
  </div>`;
}
