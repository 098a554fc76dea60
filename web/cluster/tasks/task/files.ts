/** The directory of a task's last try, from its agent: listed, shown and saved. */
import type { VNode } from 'preact';
import { useMemo, useRef, useState } from 'preact/hooks';
import type {
  FileAccess,
  FileEntry,
  FileQuestion,
  FileReplies,
} from '../../../../protocol/tasks/spec/task-files.ts';
import type { TaskView } from '../../../../protocol/tasks/task-api.ts';
import { isFinal } from '../../../../protocol/tasks/task-states.ts';
import { sandboxPath } from '../../../model/link-wire.ts';
import { type Content, html } from '../../../view/html.ts';
import { address, hrefOf } from '../../frame/address.ts';
import { ask } from '../../link/link.ts';
import { useLoaded } from '../../link/use-asked.ts';
import { Panel } from '../../parts/panel.ts';
import { Clock } from '../../parts/time.ts';
import { count } from '../../parts/words.ts';
import { quoted } from '../same-as.ts';
import { byteCount, bytesOf, joined, piecesOf, type Read } from './pieces.ts';
import { Save } from './save.ts';

const LIST_MS = 5_000;
const ENTRIES_AT_FIRST = 100;
/** A grant holds much longer. */
const GRANT_USED_MS = 60_000;
const TEXT_BYTES_MAX = 256 * 1024;
const SHOWN_BYTES_MAX = 16 * 1024 * 1024;

/** In an `img` no script of an SVG runs. */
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
  /** That fetches this file. */
  command(path: string): string;
}

/** Anew for each try. */
export function useDirectory({ taskId, attempts }: TaskView, rank: number): Directory {
  return useMemo(() => {
    let granted: { access: FileAccess; atMs: number } | undefined;
    const askAgent = async <Reply>(question: FileQuestion) => {
      if (granted === undefined || Date.now() - granted.atMs > GRANT_USED_MS)
        granted = { access: await ask('task.files', { taskId, rank }), atMs: Date.now() };
      const { agentId, grant } = granted.access;
      return ask<Reply>(`task.at.files-${agentId}`, { ...question, grant });
    };
    return {
      list: (path) => askAgent({ do: 'list', path }),
      reader: (path) => async (offset, length) => {
        const reply = await askAgent<FileReplies['read']>({ do: 'read', path, offset, length });
        return { offset, size: reply.size, bytes: bytesOf(reply) };
      },
      command: (path) =>
        `mesozoo cp ${rank > 0 ? `--rank ${rank} ` : ''}${quoted(`${taskId}:${path}`)} .`,
    };
  }, [taskId, attempts, rank]);
}

function hrefWith(changes: Record<string, string>): string {
  const { view, id, query } = address.value;
  return hrefOf(view, id, { ...query, ...changes });
}

export function Files({ task, directory }: { task: TaskView; directory: Directory }): VNode {
  const { directory: path = '', rank } = address.value.query;
  const [limit, setLimit] = useState(ENTRIES_AT_FIRST);
  const isOver = isFinal(task.state);
  const asked = useLoaded(
    JSON.stringify([path, task.attempts, rank, isOver]),
    () => directory.list(path).then((reply) => ({ ...reply, path })),
    { everyMs: isOver ? 0 : LIST_MS },
  );
  const { entries = [], more, path: listed = '' } = asked.value ?? {};
  const rowOf = ({ name, kind, bytes, modifiedAtMs }: FileEntry) => {
    const whole = listed === '' ? name : `${listed}/${name}`;
    const href = hrefWith(kind === 'directory' ? { directory: whole } : { file: whole });
    return html`<tr key=${whole}>
      <td class="file-name">${kind === 'other' ? name : html`<a class="link" href=${href}>${name}${kind === 'directory' && '/'}</a>`}</td>
      <td class="right">${kind === 'file' && byteCount(bytes)}</td>
      <td class="right"><${Clock} atMs=${modifiedAtMs} /></td>
      <td class="right">${
        kind === 'file' &&
        html`<${Save} class="link" name=${name} read=${directory.reader(whole)} command=${directory.command(whole)} />`
      }</td>
    </tr>`;
  };
  const up = html`<a class="link" href=${hrefWith({ directory: path.split('/').slice(0, -1).join('/') })}>Up</a>`;
  const note = path || (task.request.cwd ?? `of try ${task.attempts}`);
  return html`<${Panel} title="Files" note=${note} side=${path && up} asked=${asked} class="files">
    ${asked.value && entries.length === 0 && html`<p class="pad small">This directory is empty.</p>`}
    ${
      entries.length > 0 &&
      html`<div class="file-list" role="region" aria-label="Files of this directory" tabindex="0"><table>
        <thead class="unseen"><tr><th>Name</th><th>Size</th><th>Changed</th><th>Download</th></tr></thead>
        <tbody>${entries.slice(0, limit).map(rowOf)}</tbody>
      </table></div>`
    }
    ${
      entries.length > limit
        ? html`<footer><button type="button" class="link" onClick=${() => setLimit(Number.POSITIVE_INFINITY)}>
            Show ${count(entries.length - limit)} more
          </button></footer>`
        : more &&
          html`<footer>There are more: <code>mesozoo ls ${quoted(`${task.taskId}:${listed}`)}</code></footer>`
    }
  <//>`;
}

export function ShownFile({ directory, path }: { directory: Directory; path: string }): VNode {
  const read = directory.reader(path);
  const asked = useLoaded(path, () => contentOf(path, read), { everyMs: 0 });
  const side = html`<${Save} class="button" name=${path.split('/').at(-1)} read=${read} command=${directory.command(path)} />
    <a class="button" href=${hrefWith({ file: '' })}>Close</a>`;
  const bringIntoSight = useRef((element: HTMLElement | null) =>
    element?.scrollIntoView({ block: 'nearest' }),
  );
  return html`<div ref=${bringIntoSight.current}>
    <${Panel} title=${path} side=${side} asked=${asked} class="shown-file">${asked.value}<//>
  </div>`;
}

async function contentOf(path: string, read: Read): Promise<Content> {
  const extension = path.split('.').at(-1)!.toLowerCase();
  const type = imageTypes.get(extension);
  const isPage = extension === 'html' || extension === 'htm';
  const { size } = await read(0, 1);
  const isWhole = isPage || type !== undefined;
  const cannot = (why: string) => html`<p class="empty">${why} (${byteCount(size)}): save it.</p>`;
  if (isWhole && size > SHOWN_BYTES_MAX) return cannot('It is too large to be shown here');
  const parts: Uint8Array[] = [];
  for await (const { bytes } of piecesOf(read, 0, isWhole ? size : Math.min(size, TEXT_BYTES_MAX)))
    parts.push(bytes);
  const bytes = joined(parts);
  if (type !== undefined)
    return html`<img alt=${`The picture ${path}`} src=${await dataUrlOf(new Blob([bytes], { type }))} />`;
  if (bytes.includes(0)) return cannot('It is no text');
  const text = new TextDecoder().decode(bytes);
  if (isPage) return html`<${Sandboxed} title=${path} page=${text} />`;
  return html`<div class="output-text" role="region" aria-label=${path} tabindex="0">
    <pre>${text}</pre>
    ${size > bytes.length && html`<p class="more">${byteCount(size - bytes.length)} after this: save it.</p>`}
  </div>`;
}

function dataUrlOf(blob: Blob): Promise<string> {
  return new Promise((resolve) => {
    const reader = new FileReader();
    reader.onload = () => resolve(reader.result as string);
    reader.readAsDataURL(blob);
  });
}

/** A task's HTML runs in a frame without an origin, which may load and send nothing (server/sandbox.ts). */
function Sandboxed({ title, page }: { title: string; page: string }): VNode {
  const isSent = useRef(false);
  const send = ({ currentTarget }: Event) => {
    if (!isSent.current) (currentTarget as HTMLIFrameElement).contentWindow!.postMessage(page, '*');
    isSent.current = true;
  };
  return html`<iframe sandbox="allow-scripts" src=${sandboxPath} title=${title} onLoad=${send}></iframe>
    <footer>The task made this page. It cannot reach the cluster. Type no password into it.</footer>`;
}
