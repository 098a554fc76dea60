/** Downloads: fetched through the page's one connection, since the person's credentials are in no cookie. */
import type { VNode } from 'preact';
import { useEffect, useRef, useState } from 'preact/hooks';
import { html } from '../../../view/html.ts';
import { asRefusal } from '../../link/refusal.ts';
import { percent } from '../../parts/words.ts';
import { byteCount, piecesOf, type Read } from './pieces.ts';

/** Every byte passes NATS and a master; the command fetches larger ones straight from their agent. */
const SAVED_BYTES_MAX = 512 * 1024 * 1024;
/** The browser has taken it by then. */
const OFFERED_MS = 60_000;

export interface SaveProps {
  readonly name: string;
  readonly read: Read;
  /** For what is too large. */
  readonly command: string;
  readonly class: string;
}

export function Save({ name, read, command, class: look }: SaveProps): VNode {
  const [ratio, setRatio] = useState<number>();
  const [problem, setProblem] = useState<string>();
  const saving = useRef<AbortController>(undefined);
  useEffect(() => () => saving.current?.abort(), []);
  const save = async () => {
    saving.current = new AbortController();
    const { signal } = saving.current;
    setProblem(undefined);
    setRatio(0);
    try {
      const { offset: from, size } = await read(0, 1);
      if (size - from > SAVED_BYTES_MAX)
        return setProblem(`${byteCount(size - from)} are too much for the page: ${command}`);
      const parts: Blob[] = [];
      for await (const { offset, bytes } of piecesOf(read, from, size)) {
        if (signal.aborted) return;
        parts.push(new Blob([bytes]));
        setRatio((offset - from) / (size - from));
      }
      offer(name, parts);
    } catch (error) {
      setProblem(`Not saved: ${asRefusal(error).message}.`);
    } finally {
      setRatio(undefined);
    }
  };
  const isSaving = ratio !== undefined;
  return html`<button type="button" class=${look} onClick=${isSaving ? () => saving.current!.abort() : save}>
      ${isSaving ? `Stop at ${percent(ratio)}` : html`Save<span class="unseen"> ${name}</span>`}
    </button>
    ${problem && html`<span class="failed not-saved" role="alert">${problem}</span>`}`;
}

function offer(name: string, parts: readonly Blob[]): void {
  // Of no type that a browser would show: it would have the page's origin.
  const href = URL.createObjectURL(new Blob([...parts], { type: 'application/octet-stream' }));
  Object.assign(document.createElement('a'), { href, download: name }).click();
  setTimeout(() => URL.revokeObjectURL(href), OFFERED_MS);
}
