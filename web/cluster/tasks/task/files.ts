/**
 * Lists, displays and downloads the sandbox files of a task's last attempt, read from its agent.
 */

import type { VNode } from 'preact';
import { useMemo, useRef, useState } from 'preact/hooks';
import { quoteShellWordIfNeeded } from '../../../../protocol/core/shell-quote.ts';
import type {
  FileAccess,
  FileEntry,
  FileReplies,
  FileRequestBody,
} from '../../../../protocol/tasks/spec/task-files.ts';
import { isFinal } from '../../../../protocol/tasks/task-states.ts';
import type { TaskView } from '../../../../protocol/tasks/task-views.ts';
import { formatTaskNumber } from '../../../../protocol/tasks/text/task-label.ts';
import { type DownloadRequest, sandboxPath } from '../../../model/relay-protocol.ts';
import { type Content, html } from '../../../ui/html.ts';
import { sendRequest } from '../../api/connection.ts';
import { usePolling } from '../../api/use-request.ts';
import { DownloadButton } from '../../components/download-button.ts';
import { formatBytes, formatNumber } from '../../components/format.ts';
import { Panel } from '../../components/panel.ts';
import { Clock } from '../../components/time.ts';
import { buildHref, route } from '../../navigation/route.ts';
import { concatBytes, decodeData, type Read } from './ranges.ts';
import { readAll } from './read-all.ts';
import { TerminalText } from './terminal-text.ts';

const LIST_MS = 5_000;
const CHANGE_MS = 2_000;
const INITIAL_ENTRIES = 100;
/**
 * A grant is the master's permission to read this task's files from its agent. We reuse one for
 * this long; it is valid for much longer.
 */
const GRANT_REUSE_MS = 60_000;
const TEXT_BYTES_MAX = 256 * 1024;
const SHOWN_BYTES_MAX = 16 * 1024 * 1024;

/** Displayed in an `img` element, where scripts in an SVG do not run. */
const imageTypes = new Map([
  ['png', 'image/png'],
  ['jpg', 'image/jpeg'],
  ['jpeg', 'image/jpeg'],
  ['gif', 'image/gif'],
  ['webp', 'image/webp'],
  ['svg', 'image/svg+xml'],
]);

export interface Directory {
  list(path: string): Promise<FileReplies['list']>;
  reader(path: string): Read;
  source(path: string): DownloadRequest;
}

/** Returns a new object for each attempt. */
export function useDirectory(task: TaskView, rank: number): Directory {
  const { taskId, attempts } = task;
  return useMemo(() => {
    let granted: { access: FileAccess; atMs: number } | undefined;
    const requestFromAgent = async <Body extends FileRequestBody>(body: Body) => {
      if (granted === undefined || Date.now() - granted.atMs > GRANT_REUSE_MS)
        granted = { access: await sendRequest('task.files', { taskId, rank }), atMs: Date.now() };
      const { agentId, grant } = granted.access;
      const request: FileRequestBody = body;
      const reply = await sendRequest(`task.at.files-${agentId}`, { ...request, grant });
      return reply as FileReplies[Body['do']];
    };
    return {
      list: (path) => requestFromAgent({ do: 'list', path }),
      reader: (path) => async (offset, length) => {
        const reply = await requestFromAgent({ do: 'read', path, offset, length });
        return { offset, size: reply.size, bytes: decodeData(reply) };
      },
      source: (path) => ({ taskId, rank, path, name: path.split('/').at(-1)! }),
    };
  }, [taskId, attempts, rank]);
}

function buildHrefWith(changes: Record<string, string>): string {
  const { view, id, query } = route.value;
  return buildHref(view, id, { ...query, ...changes });
}

export function Files({ task, directory }: { task: TaskView; directory: Directory }): VNode {
  const { directory: path = '', rank } = route.value.query;
  const [limit, setLimit] = useState(INITIAL_ENTRIES);
  const hasEnded = isFinal(task.state);
  const result = usePolling(
    JSON.stringify([path, task.attempts, rank, hasEnded]),
    () => directory.list(path).then((reply) => ({ ...reply, path })),
    { everyMs: hasEnded ? 0 : LIST_MS },
  );
  const { entries = [], more, path: listed = '' } = result.value ?? {};
  const renderRow = ({ name, kind, bytes, modifiedAtMs }: FileEntry) => {
    const whole = listed === '' ? name : `${listed}/${name}`;
    const href = buildHrefWith(kind === 'directory' ? { directory: whole } : { file: whole });
    return html`<tr key=${whole}>
      <td class="file-name">${kind === 'other' ? name : html`<a class="link" href=${href}>${name}${kind === 'directory' && '/'}</a>`}</td>
      <td class="right">${kind === 'file' && formatBytes(bytes)}</td>
      <td class="right"><${Clock} atMs=${modifiedAtMs} /></td>
      <td class="right">${
        kind === 'file' &&
        html`<${DownloadButton} class="link" source=${directory.source(whole)} />`
      }</td>
    </tr>`;
  };
  const up = html`<a class="link" href=${buildHrefWith({ directory: path.split('/').slice(0, -1).join('/') })}>Up</a>`;
  const note = path || (task.request.cwd ?? `attempt ${task.attempts}`);
  return html`<${Panel} title="Files" note=${note} side=${path && up} result=${result} class="files">
    ${result.value && entries.length === 0 && html`<p class="pad small">This directory is empty.</p>`}
    ${
      entries.length > 0 &&
      html`<div class="file-list" role="region" aria-label="Files of this directory" tabindex="0"><table>
        <thead class="visually-hidden"><tr><th>Name</th><th>Size</th><th>Modified</th><th>Download</th></tr></thead>
        <tbody>${entries.slice(0, limit).map(renderRow)}</tbody>
      </table></div>`
    }
    ${
      entries.length > limit
        ? html`<footer><button type="button" class="link" onClick=${() => setLimit(Number.POSITIVE_INFINITY)}>
            Show ${formatNumber(entries.length - limit)} more
          </button></footer>`
        : more &&
          html`<footer>List truncated. Run <code>mesozoo ls ${quoteShellWordIfNeeded(`${formatTaskNumber(task)}:${listed}`)}</code></footer>`
    }
  <//>`;
}

export interface FileViewerProps {
  readonly task: TaskView;
  readonly directory: Directory;
  readonly path: string;
}

/** Loads the file again whenever the running task has changed it. */
export function FileViewer({ task, directory, path }: FileViewerProps): VNode {
  const shown = useRef<{ version: string; content: Content }>(undefined);
  const load = async () => {
    const { bytes, modifiedAtMs, inode } = (await directory.list(path)).entry;
    const version = `${inode} ${bytes} ${modifiedAtMs}`;
    if (shown.current?.version !== version)
      shown.current = { version, content: await loadContent(directory, path, bytes) };
    return shown.current.content;
  };
  const hasEnded = isFinal(task.state);
  const result = usePolling(`${task.attempts} ${hasEnded}`, load, {
    everyMs: hasEnded ? 0 : CHANGE_MS,
  });
  const side = html`<${DownloadButton} class="button" source=${directory.source(path)} />
    <a class="button" href=${buildHrefWith({ file: '' })}>Close</a>`;
  const scrollIntoView = useRef((element: HTMLElement | null) =>
    element?.scrollIntoView({ block: 'nearest' }),
  );
  return html`<div ref=${scrollIntoView.current}>
    <${Panel} title=${path} side=${side} result=${result} class="shown-file">${result.value}<//>
  </div>`;
}

async function loadContent(directory: Directory, path: string, size: number): Promise<Content> {
  const extension = path.split('.').at(-1)!.toLowerCase();
  const type = imageTypes.get(extension);
  const isPage = extension === 'html' || extension === 'htm';
  const isWhole = isPage || type !== undefined;
  const renderNotice = (reason: string) =>
    html`<p class="empty">${reason} (${formatBytes(size)}). Download it instead.</p>`;
  if (isWhole && size > SHOWN_BYTES_MAX) return renderNotice('This file is too large to display');
  const parts: Uint8Array[] = [];
  const end = isWhole ? size : Math.min(size, TEXT_BYTES_MAX);
  for await (const { bytes } of readAll(directory.source(path), directory.reader(path), end))
    parts.push(bytes);
  const bytes = concatBytes(parts);
  if (type !== undefined)
    return html`<img alt=${`Image ${path}`} src=${await toDataUrl(new Blob([bytes], { type }))} />`;
  if (bytes.includes(0)) return renderNotice('This is a binary file');
  const text = new TextDecoder().decode(bytes);
  if (isPage) return html`<${Sandboxed} key=${text} title=${path} page=${text} />`;
  return html`<div class="output-text" role="region" aria-label=${path} tabindex="0">
    <pre><${TerminalText} text=${text} /></pre>
    ${size > bytes.length && html`<p class="more">${formatBytes(size - bytes.length)} more. Download the file to see all of it.</p>`}
  </div>`;
}

function toDataUrl(blob: Blob): Promise<string> {
  return new Promise((resolve) => {
    const reader = new FileReader();
    reader.onload = () => resolve(reader.result as string);
    reader.readAsDataURL(blob);
  });
}

/**
 * Runs a task's HTML in an iframe with an opaque origin and no network access (server/sandbox.ts).
 */
function Sandboxed({ title, page }: { title: string; page: string }): VNode {
  const isSent = useRef(false);
  const send = ({ currentTarget }: Event) => {
    // The frame can fire `load` again, after it has written the page or when the page navigates.
    if (!isSent.current) (currentTarget as HTMLIFrameElement).contentWindow!.postMessage(page, '*');
    isSent.current = true;
  };
  return html`<iframe sandbox="allow-scripts" src=${sandboxPath} title=${title} onLoad=${send}></iframe>
    <footer>The task generated this page. It has no access to the cluster. Do not enter passwords into it.</footer>`;
}
