/** What a task writes: of each try and stream, followed while it runs. */
import type { VNode } from 'preact';
import { useEffect, useLayoutEffect, useMemo, useRef, useState } from 'preact/hooks';
import type { TaskReplies, TaskView } from '../../../../protocol/tasks/task-api.ts';
import { isFinal } from '../../../../protocol/tasks/task-states.ts';
import { type Content, html } from '../../../view/html.ts';
import { address, setQuery } from '../../frame/address.ts';
import { ask } from '../../link/link.ts';
import { asRefusal, type Refusal } from '../../link/refusal.ts';
import { useLoaded } from '../../link/use-asked.ts';
import { Panel } from '../../parts/panel.ts';
import { count, percent, plural } from '../../parts/words.ts';
import { asSentence } from '../explanation.ts';
import { Switches } from '../switches.ts';
import { MATCHES_MAX, type Match, matchesIn, OutputWindow } from './output-window.ts';
import { byteCount, bytesOf, type Read } from './pieces.ts';
import { Save } from './save.ts';

type Stream = 'stdout' | 'stderr';

/** Asking by offset needs no lease, and misses nothing across a failover or a lost connection. */
const LIVE_MS = 500;
const SIZES_MS = 2_000;
const TYPING_MS = 250;

/** From the address, where it is one of these. */
export function numberIn(
  text: string | undefined,
  least: number,
  most: number,
): number | undefined {
  const number = Number(text);
  return Number.isInteger(number) && number >= least && number <= most ? number : undefined;
}

export function Output({ task, rank }: { task: TaskView; rank: number }): VNode {
  const { taskId, attempts, name } = task;
  const { query } = address.value;
  const attempt = numberIn(query.try, 1, attempts) ?? attempts;
  const isOver = attempt < attempts || isFinal(task.state) || task.attempt?.endedAtMs !== undefined;
  const which = `${attempt} ${rank}`;
  const readOf =
    (stream: Stream): Read =>
    async (offset, length) => {
      const request = { taskId, attempt, rank, stream, offset, length };
      const reply = await ask<TaskReplies['output']>('task.output', request);
      return { offset: reply.offset, size: reply.size, bytes: bytesOf(reply) };
    };
  const measure = async () => {
    const [stdout, stderr] = await Promise.all([readOf('stdout')(0, 1), readOf('stderr')(0, 1)]);
    return { stdout: stdout.size, stderr: stderr.size };
  };
  const { value: sizes } = useLoaded(`${which} ${isOver}`, measure, {
    everyMs: isOver ? 0 : SIZES_MS,
  });
  // Not for who has been reading stdout while the task ran.
  const wasOver = useMemo(() => isOver, [which]);
  const hasFailed = attempt < attempts || task.state !== 'TASK_FINISHED';
  const isNewsOnStderr = wasOver && sizes?.stderr && (hasFailed || sizes.stdout === 0);
  const stream =
    query.stream === 'stderr' || (!query.stream && isNewsOnStderr) ? 'stderr' : 'stdout';
  const read = useMemo(() => readOf(stream), [which, stream]);
  const find = query.find ?? '';
  const command = `mesozoo logs ${taskId} --try ${attempt}${stream === 'stderr' ? ' --stderr' : ''}${rank > 0 ? ` --rank ${rank}` : ''}`;
  const set = (name: string) => (value: string) => setQuery({ [name]: value }, { replace: true });
  const onValue = (name: string) => (event: Event) =>
    set(name)((event.currentTarget as HTMLInputElement).value);
  const options = (length: number, title: (index: number) => [number, string]) =>
    Array.from({ length }, (_, index) => title(index)).map(
      ([value, words]) => html`<option value=${value}>${words}</option>`,
    );
  const parts = task.request.gang?.parts ?? 1;
  const side = html`
    ${
      attempts > 1 &&
      html`<select class="field" aria-label="Try" value=${attempt} onChange=${onValue('try')}>
        ${options(attempts, (index) => [attempts - index, `Try ${attempts - index}`])}
      </select>`
    }
    ${
      parts > 1 &&
      html`<select class="field" aria-label="Part" value=${rank} onChange=${onValue('rank')}>
        ${options(parts, (index) => [index, `Part ${index}`])}
      </select>`
    }
    <${Switches} label="Stream" value=${stream} choose=${set('stream')}
      choices=${(['stdout', 'stderr'] as const).map((one) => [one, html`${one} <small>${sizes && byteCount(sizes[one])}</small>`])} />
    <input class="field" type="search" aria-label="Find in all of the output" placeholder="Find in all of it"
      spellcheck=${false} value=${find} onInput=${onValue('find')} />
    <${Save} key=${`${which} ${stream}`} class="button" name=${`${name}.${stream}.txt`} read=${read} command=${command} />`;
  return html`<${Panel} title="Output" class="output" side=${side}>
    <${Text} key=${`${which} ${stream}`} read=${read} isOver=${isOver} find=${find} />
    <footer>
      <span>${isOver ? `Try ${attempt} has ended.` : 'Live: what it writes is shown at once.'}</span>
      <code>${isOver ? command : command.replace(/--try \d+/, '--follow')}</code>
    </footer>
  <//>`;
}

function Text({ read, isOver, find }: { read: Read; isOver: boolean; find: string }): VNode {
  const [shown] = useState(() => new OutputWindow(read));
  const [target, setTarget] = useState<number>();
  const [problem, setProblem] = useState<Refusal>();
  const [moves, setMoves] = useState(0);
  const scroller = useRef<HTMLDivElement>(null);
  const follows = useRef(true);
  /** Where to scroll once what a move has fetched is drawn. */
  const afterMove = useRef<(element: HTMLElement) => void>(undefined);
  const update = () => shown.update(follows.current).then(() => ({}));
  const { value, error = problem } = useLoaded(String(isOver), update, {
    everyMs: isOver ? 0 : LIVE_MS,
  });
  const blocks = useMemo(() => shown.blocks(target), [shown.from, shown.end, target]);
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
      setProblem(undefined);
      setMoves((before) => before + 1);
    } catch (cause) {
      setProblem(asRefusal(cause));
    }
  };
  /** The end of this block stays where it is on the screen. */
  const keeping = (offset: number | undefined) => {
    const bottomOf = () => blockAt(offset)?.getBoundingClientRect().bottom ?? 0;
    const before = bottomOf();
    return (element: HTMLElement) => element.scrollBy(0, bottomOf() - before);
  };
  const toStart = () => move(shown.showAround(0), (element) => element.scrollTo(0, 0));
  const toEnd = () =>
    move(shown.showAround(Number.POSITIVE_INFINITY), (element) => {
      follows.current = true;
      element.scrollTop = element.scrollHeight;
    });
  const toMatch = ({ offset }: Match) =>
    move(
      shown.showAround(offset).then(() => setTarget(offset)),
      (element) =>
        element.scrollTo(0, (blockAt(offset)?.offsetTop ?? 0) - element.clientHeight / 3),
    );
  const noteScroll = () => {
    const { scrollTop, scrollHeight, clientHeight } = scroller.current!;
    follows.current = scrollHeight - scrollTop - clientHeight < 8;
  };
  const link = (words: string, act: () => void) =>
    html`<button type="button" class="link" onClick=${act}>${words}</button>`;
  const { from, end, keptFrom, size } = shown;
  return html`
    ${find !== '' && html`<${Matches} key=${find} read=${read} words=${find} show=${toMatch} />`}
    <div ref=${scroller} class="output-text" role="region" aria-label="What it has written" tabindex="0" onScroll=${noteScroll}>
      ${
        from > keptFrom
          ? html`<p class="more">${byteCount(from - keptFrom)} before this.
              ${link('Show earlier', () => move(shown.showEarlier(), keeping(blocks[1]?.offset)))}
              ${link('To the start', toStart)}</p>`
          : keptFrom > 0 &&
            html`<p class="more">The first ${byteCount(keptFrom)} are no longer kept.</p>`
      }
      <div>${blocks.map(
        ({ offset, text }) =>
          html`<pre key=${offset} data-offset=${offset} class=${offset === target ? 'target' : ''}>${text}</pre>`,
      )}</div>
      ${
        end < size &&
        html`<p class="more">${byteCount(size - end)} after this.
          ${link('Show later', () => move(shown.showLater(), keeping(blocks.at(-2)?.offset)))}
          ${link('To the end', toEnd)}</p>`
      }
      ${error !== undefined && (size === 0 || !error.isPassing) && html`<p class="more">${asSentence(error.message)}</p>`}
      ${value !== undefined && error === undefined && size === 0 && html`<p class="more">${isOver ? 'Nothing was written here.' : 'Nothing is written yet.'}</p>`}
    </div>`;
}

interface MatchesProps {
  readonly read: Read;
  readonly words: string;
  readonly show: (match: Match) => void;
}

function Matches({ read, words, show }: MatchesProps): VNode {
  const [found, setFound] = useState<{ matches: readonly Match[]; note: string }>({
    matches: [],
    note: 'Searching …',
  });
  const [round, setRound] = useState(0);
  useEffect(() => {
    let isWanted = true;
    const search = async () => {
      const { size } = await read(0, 1);
      let matches: readonly Match[] = [];
      for await (const step of matchesIn(read, size, words)) {
        if (!isWanted) return;
        ({ matches } = step);
        setFound({
          matches,
          note: `${plural(matches.length, 'line')} in ${percent(step.readUpTo / size)} …`,
        });
      }
      const note =
        matches.length < MATCHES_MAX
          ? `${plural(matches.length, 'line')} in all ${byteCount(size)}.`
          : `The first ${MATCHES_MAX} lines: there may be more.`;
      setFound({ matches, note });
    };
    const fail = (error: unknown) =>
      setFound(({ matches }) => ({
        matches,
        note: `The search stopped: ${asRefusal(error).message}.`,
      }));
    const timer = setTimeout(() => search().catch(fail), TYPING_MS);
    return () => {
      isWanted = false;
      clearTimeout(timer);
    };
  }, [round]);
  return html`<div class="matches">
    <p><span role="status">${found.note}</span>
      <button type="button" class="link" onClick=${() => setRound(round + 1)}>Search again</button></p>
    <ol>${found.matches.map(
      (match) => html`<li><button type="button" onClick=${() => show(match)}>
        <small>${count(match.line)}</small><code>${marked(match.text, words)}</code>
      </button></li>`,
    )}</ol>
  </div>`;
}

function marked(text: string, words: string): Content {
  const at = text.toLowerCase().indexOf(words.toLowerCase());
  if (at < 0) return text;
  const end = at + words.length;
  return html`${text.slice(0, at)}<mark>${text.slice(at, end)}</mark>${text.slice(end)}`;
}
