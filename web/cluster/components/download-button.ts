/** A button that hands a task's file or output to the browser, which shows progress and failure. */
import type { VNode } from 'preact';
import { useState } from 'preact/hooks';
import type { DownloadRequest } from '../../model/relay-protocol.ts';
import { html } from '../../ui/html.ts';
import { asApiError } from '../api/api-error.ts';
import { requestDownload } from '../api/downloads.ts';
import { formatBytes } from './format.ts';

export function DownloadButton(props: { source: DownloadRequest; class: string }): VNode {
  const { source } = props;
  const [note, setNote] = useState<string>();
  const start = async () => {
    setNote(undefined);
    try {
      const { url, from } = await requestDownload(source);
      // Browsers ignore `download` for another master, and an error would replace this page.
      const target = url.host === location.host ? '' : '_blank';
      Object.assign(document.createElement('a'), { href: url, download: '', target }).click();
      if (from > 0) setNote(`Without the first ${formatBytes(from)}, which were discarded.`);
    } catch (error) {
      setNote(`Download failed: ${asApiError(error).message}.`);
    }
  };
  return html`<button type="button" class=${props.class} onClick=${start}>
      Download<span class="visually-hidden"> ${source.name}</span>
    </button>
    ${note && html`<span class="failed not-saved" role="alert">${note}</span>`}`;
}
