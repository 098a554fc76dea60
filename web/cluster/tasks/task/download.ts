/**
 * Downloads a file through the WebSocket. A plain link would not work, because the credentials are
 * not in a cookie.
 */
import type { VNode } from 'preact';
import { useEffect, useRef, useState } from 'preact/hooks';
import { html } from '../../../ui/html.ts';
import { asApiError } from '../../api/api-error.ts';
import { formatPercent } from '../../components/format.ts';
import { formatBytes, type Read, readChunks } from './chunks.ts';

/**
 * Every byte passes through NATS and a master. For larger files the CLI connects directly to the
 * agent.
 */
const DOWNLOAD_BYTES_MAX = 512 * 1024 * 1024;
/** Lifetime of the object URL; the browser has read it by then. */
const OBJECT_URL_MS = 60_000;

export interface DownloadButtonProps {
  readonly name: string;
  readonly read: Read;
  /** The CLI command to suggest if the file is too large. */
  readonly command: string;
  readonly class: string;
}

export function DownloadButton({
  name,
  read,
  command,
  class: className,
}: DownloadButtonProps): VNode {
  const [ratio, setRatio] = useState<number>();
  const [failure, setFailure] = useState<string>();
  const saving = useRef<AbortController>(undefined);
  useEffect(() => () => saving.current?.abort(), []);
  const save = async () => {
    saving.current = new AbortController();
    const { signal } = saving.current;
    setFailure(undefined);
    setRatio(0);
    try {
      const { offset: from, size } = await read(0, 1);
      if (size - from > DOWNLOAD_BYTES_MAX)
        return setFailure(
          `${formatBytes(size - from)} is too large for the web UI. Run: ${command}`,
        );
      const parts: Blob[] = [];
      for await (const { offset, bytes } of readChunks(read, from, size)) {
        if (signal.aborted) return;
        parts.push(new Blob([bytes]));
        setRatio((offset - from) / (size - from));
      }
      saveFile(name, parts);
    } catch (error) {
      setFailure(`Download failed: ${asApiError(error).message}.`);
    } finally {
      setRatio(undefined);
    }
  };
  const isSaving = ratio !== undefined;
  return html`<button type="button" class=${className} onClick=${isSaving ? () => saving.current!.abort() : save}>
      ${isSaving ? `Cancel (${formatPercent(ratio)})` : html`Download<span class="visually-hidden"> ${name}</span>`}
    </button>
    ${failure && html`<span class="failed not-saved" role="alert">${failure}</span>`}`;
}

function saveFile(name: string, parts: readonly Blob[]): void {
  // Use a type that browsers do not display: the content would run with this page's origin.
  const href = URL.createObjectURL(new Blob([...parts], { type: 'application/octet-stream' }));
  Object.assign(document.createElement('a'), { href, download: name }).click();
  setTimeout(() => URL.revokeObjectURL(href), OBJECT_URL_MS);
}
