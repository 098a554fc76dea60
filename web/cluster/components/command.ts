import type { VNode } from 'preact';
import { useRef, useState } from 'preact/hooks';
import { html } from '../../ui/html.ts';

/** Shows a shell command with a Copy button. */
export function Command({ text }: { text: string }): VNode {
  const [copied, setCopied] = useState<string>();
  const shown = useRef<HTMLElement>(null);
  const copy = () => {
    // navigator.clipboard exists only over TLS or on localhost.
    getSelection()!.selectAllChildren(shown.current!);
    if (document.execCommand('copy')) setCopied(text);
  };
  return html`<div class="command">
    <pre ref=${shown}>${text}</pre>
    <button type="button" class="link" onClick=${copy}>${copied === text ? 'Copied' : 'Copy'}</button>
  </div>`;
}
