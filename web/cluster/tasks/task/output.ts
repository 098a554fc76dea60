/** The Output panel: stdout and stderr of each attempt, followed live while the task runs. */

import type { VNode } from 'preact';
import { useEffect, useLayoutEffect, useMemo, useRef, useState } from 'preact/hooks';
import { isFinal } from '../../../../protocol/tasks/task-states.ts';
import type { TaskView } from '../../../../protocol/tasks/task-views.ts';
import { formatTaskNumber } from '../../../../protocol/tasks/text/task-label.ts';
import type { DownloadRequest } from '../../../model/relay-protocol.ts';
import { type Content, html } from '../../../ui/html.ts';
import { type ApiError, asApiError } from '../../api/api-error.ts';
import { sendRequest } from '../../api/connection.ts';
import { usePolling } from '../../api/use-request.ts';
import { ButtonGroup } from '../../components/button-group.ts';
import { DownloadButton } from '../../components/download-button.ts';
import {
  formatBytes,
  formatMessage,
  formatNumber,
  formatPercent,
  pluralize,
} from '../../components/format.ts';
import { Panel } from '../../components/panel.ts';
import { route, setQuery } from '../../navigation/route.ts';
import { toSentence } from '../explanation.ts';
import { findMatches, MATCHES_MAX, type Match, OutputWindow } from './output-window.ts';
import { decodeData, type Read } from './ranges.ts';
import { readAll } from './read-all.ts';
import { TerminalText } from './terminal-text.ts';

const streams = ['stdout', 'stderr'] as const;
type Stream = (typeof streams)[number];

/** Polling by offset needs no lease, and loses nothing across a failover or reconnect. */
const LIVE_MS = 500;
const SIZES_MS = 2_000;
const TYPING_MS = 250;

/** Parses an integer from the route. Returns undefined if it is out of range. */
export function parseInteger(
  text: string | undefined,
  least: number,
  most: number,
): number | undefined {
  const number = Number(text);
  return Number.isInteger(number) && number >= least && number <= most ? number : undefined;
}

export function Output({ task, rank }: { task: TaskView; rank: number }): VNode {
  const { taskId, attempts, name } = task;
  const { query } = route.value;
  const attempt = parseInteger(query.try, 1, attempts) ?? attempts;
  const hasEnded =
    attempt < attempts || isFinal(task.state) || task.attempt?.endedAtMs !== undefined;
  const which = `${attempt} ${rank}`;
  const createReader =
    (stream: Stream): Read =>
    async (offset, length) => {
      const request = { taskId, attempt, rank, stream, offset, length };
      const reply = await sendRequest('task.output', request);
      return { offset: reply.offset, size: reply.size, bytes: decodeData(reply) };
    };
  const measure = async () => {
    const [stdout, stderr] = await Promise.all([
      createReader('stdout')(0, 1),
      createReader('stderr')(0, 1),
    ]);
    return { which, stdout: stdout.size, stderr: stderr.size };
  };
  const { value: measured } = usePolling(`${which} ${hasEnded}`, measure, {
    everyMs: hasEnded ? 0 : SIZES_MS,
  });
  const sizes = measured?.which === which ? measured : undefined;
  // The first stream with text is shown, and stays. If both have text, that is stderr only for an
  // attempt that had failed before we showed it: a user who is reading stdout keeps it at the end.
  const choice = useMemo<{ hadFailed: boolean; stream?: Stream }>(
    () => ({ hadFailed: hasEnded && (attempt < attempts || task.state !== 'TASK_FINISHED') }),
    [which],
  );
  if (sizes !== undefined && sizes.stdout + sizes.stderr > 0)
    choice.stream ??= sizes.stderr > 0 && (choice.hadFailed || !sizes.stdout) ? 'stderr' : 'stdout';
  const stream = streams.find((one) => one === query.stream) ?? choice.stream ?? 'stdout';
  const read = useMemo(() => createReader(stream), [which, stream]);
  const source: DownloadRequest = { taskId, rank, attempt, stream, name: `${name}.${stream}.txt` };
  const file = task.request.output?.[stream] ?? task.request.output?.stdout;
  const other = stream === 'stdout' ? 'stderr' : 'stdout';
  const emptyText =
    file === undefined
      ? `No output${sizes?.[other] ? ` on ${stream}` : ''}${hasEnded ? '' : ' yet'}.`
      : `The task writes its ${stream} to the file ${file}.`;
  const find = query.find ?? '';
  const command = `mesozoo logs ${formatTaskNumber(task)} --try ${attempt} --${stream}${rank > 0 ? ` --rank ${rank}` : ''}`;
  const set = (name: string) => (value: string) => setQuery({ [name]: value }, { replace: true });
  const onValue = (name: string) => (event: Event) =>
    set(name)((event.currentTarget as HTMLInputElement).value);
  const options = (length: number, title: (index: number) => [number, string]) =>
    Array.from({ length }, (_, index) => title(index)).map(
      ([value, label]) => html`<option value=${value}>${label}</option>`,
    );
  const ranks = task.request.gang?.ranks ?? 1;
  const side = html`
    ${
      attempts > 1 &&
      html`<select class="field" aria-label="Attempt" value=${attempt} onChange=${onValue('try')}>
        ${options(attempts, (index) => [attempts - index, `Attempt ${attempts - index}`])}
      </select>`
    }
    ${
      ranks > 1 &&
      html`<select class="field" aria-label="Rank" value=${rank} onChange=${onValue('rank')}>
        ${options(ranks, (index) => [index, `Rank ${index}`])}
      </select>`
    }
    <${ButtonGroup} label="Stream" value=${stream} choose=${set('stream')}
      choices=${streams.map((one) => [one, html`${one} <small>${sizes && formatBytes(sizes[one])}</small>`])} />
    <input class="field" type="search" aria-label="Search the output" placeholder="Search output"
      spellcheck=${false} value=${find} onInput=${onValue('find')} />
    <${DownloadButton} key=${`${which} ${stream}`} class="button" source=${source} />`;
  return html`<${Panel} title="Output" class="output" side=${side}>
    <${Text} key=${`${which} ${stream}`} read=${read} source=${source} hasEnded=${hasEnded} find=${find} emptyText=${emptyText} />
    <footer>
      <span>${hasEnded ? `Attempt ${attempt} has ended.` : task.state === 'TASK_UNREACHABLE' ? 'Waiting for its agent.' : 'Following live output.'}</span>
      <code>${hasEnded ? command : command.replace(/--try \d+/, '--follow')}</code>
    </footer>
  <//>`;
}

interface TextProps {
  readonly read: Read;
  readonly source: DownloadRequest;
  readonly hasEnded: boolean;
  readonly find: string;
  readonly emptyText: string;
}

function Text({ read, source, hasEnded, find, emptyText }: TextProps): VNode {
  const [outputWindow] = useState(() => new OutputWindow(read));
  const [target, setTarget] = useState<number>();
  const [failure, setFailure] = useState<ApiError>();
  const [moves, setMoves] = useState(0);
  const scroller = useRef<HTMLDivElement>(null);
  const follows = useRef(true);
  /** Sets the scroll position after the fetched text has been rendered. */
  const afterMove = useRef<(element: HTMLElement) => void>(undefined);
  const update = () => outputWindow.update(follows.current).then(() => ({}));
  const { value, error = failure } = usePolling(String(hasEnded), update, {
    everyMs: hasEnded ? 0 : LIVE_MS,
  });
  const blocks = useMemo(
    () => outputWindow.blocks(target),
    [outputWindow.from, outputWindow.end, target],
  );
  useLayoutEffect(() => {
    const element = scroller.current!;
    if (afterMove.current !== undefined) afterMove.current(element);
    else if (follows.current) element.scrollTop = element.scrollHeight;
    afterMove.current = undefined;
  }, [blocks, moves]);

  const blockAt = (offset: number | undefined) =>
    scroller.current?.querySelector<HTMLElement>(`[data-offset="${offset}"]`);
  const move = async (moved: Promise<void>, then: (element: HTMLElement) => void) => {
    follows.current = false;
    try {
      await moved;
      afterMove.current = then;
      setFailure(undefined);
      setMoves((before) => before + 1);
    } catch (cause) {
      setFailure(asApiError(cause));
    }
  };
  /** Returns a callback that keeps the end of this block at the same screen position. */
  const anchorTo = (offset: number | undefined) => {
    const getBottom = () => blockAt(offset)?.getBoundingClientRect().bottom ?? 0;
    const before = getBottom();
    return (element: HTMLElement) => element.scrollBy(0, getBottom() - before);
  };
  const toStart = () => move(outputWindow.showAround(0), (element) => element.scrollTo(0, 0));
  const toEnd = () =>
    move(outputWindow.showAround(Number.POSITIVE_INFINITY), (element) => {
      follows.current = true;
      element.scrollTop = element.scrollHeight;
    });
  const toMatch = ({ offset }: Match) =>
    move(
      outputWindow.showAround(offset).then(() => setTarget(offset)),
      (element) =>
        element.scrollTo(0, (blockAt(offset)?.offsetTop ?? 0) - element.clientHeight / 3),
    );
  const handleScroll = () => {
    const { scrollTop, scrollHeight, clientHeight } = scroller.current!;
    // The view follows new output while it is scrolled to within a few pixels of the end.
    follows.current = scrollHeight - scrollTop - clientHeight < 8;
  };
  const link = (label: string, act: () => void) =>
    html`<button type="button" class="link" onClick=${act}>${label}</button>`;
  const { from, end, retainedFrom, size } = outputWindow;
  return html`
    ${find !== '' && html`<${Matches} key=${find} read=${read} source=${source} term=${find} show=${toMatch} />`}
    <div ref=${scroller} class="output-text" role="region" aria-label="Task output" tabindex="0" onScroll=${handleScroll}>
      ${
        from > retainedFrom
          ? html`<p class="more">${formatBytes(from - retainedFrom)} above.
              ${link('Show earlier', () => move(outputWindow.showEarlier(), anchorTo(blocks[1]?.offset)))}
              ${link('Go to start', toStart)}</p>`
          : retainedFrom > 0 &&
            html`<p class="more">The first ${formatBytes(retainedFrom)} were discarded.</p>`
      }
      <div>${blocks.map(
        ({ offset, text }) =>
          html`<pre key=${offset} data-offset=${offset} class=${offset === target ? 'target' : ''}><${TerminalText} text=${text} /></pre>`,
      )}</div>
      ${
        end < size &&
        html`<p class="more">${formatBytes(size - end)} below.
          ${link('Show later', () => move(outputWindow.showLater(), anchorTo(blocks.at(-2)?.offset)))}
          ${link('Go to end', toEnd)}</p>`
      }
      ${error !== undefined && (size === 0 || !error.isTransient) && html`<p class="more">${toSentence(formatMessage(error.message))}</p>`}
      ${value !== undefined && error === undefined && size === 0 && html`<p class="more">${emptyText}</p>`}
    </div>`;
}

interface MatchesProps {
  readonly read: Read;
  readonly source: DownloadRequest;
  readonly term: string;
  readonly show: (match: Match) => void;
}

function Matches({ read, source, term, show }: MatchesProps): VNode {
  const [found, setFound] = useState<{ matches: readonly Match[]; note: string }>({
    matches: [],
    note: 'Searching …',
  });
  const [round, setRound] = useState(0);
  useEffect(() => {
    let isCurrent = true;
    const search = async () => {
      const { size } = await read(0, 1);
      let matches: readonly Match[] = [];
      for await (const step of findMatches(readAll(source, read, size), term)) {
        if (!isCurrent) return;
        ({ matches } = step);
        setFound({
          matches,
          note: `${pluralize(matches.length, 'line')} in ${formatPercent(step.readUpTo / size)} …`,
        });
      }
      const note =
        matches.length < MATCHES_MAX
          ? `${pluralize(matches.length, 'matching line')} in ${formatBytes(size)}.`
          : `First ${MATCHES_MAX} matching lines; there may be more.`;
      setFound({ matches, note });
    };
    const fail = (error: unknown) =>
      setFound(({ matches }) => ({
        matches,
        note: `Search failed: ${asApiError(error).message}.`,
      }));
    const timer = setTimeout(() => search().catch(fail), TYPING_MS);
    return () => {
      isCurrent = false;
      clearTimeout(timer);
    };
  }, [round]);
  return html`<div class="matches">
    <p><span role="status">${found.note}</span>
      <button type="button" class="link" onClick=${() => setRound(round + 1)}>Search again</button></p>
    <ol>${found.matches.map(
      (match) => html`<li><button type="button" onClick=${() => show(match)}>
        <small>${formatNumber(match.line)}</small><code>${highlightMatch(match.text, term)}</code>
      </button></li>`,
    )}</ol>
  </div>`;
}

function highlightMatch(text: string, term: string): Content {
  const at = text.toLowerCase().indexOf(term.toLowerCase());
  // A match has only the text around its start, which can cut off a very long term.
  if (at < 0) return text;
  const end = at + term.length;
  return html`${text.slice(0, at)}<mark>${text.slice(at, end)}</mark>${text.slice(end)}`;
}
