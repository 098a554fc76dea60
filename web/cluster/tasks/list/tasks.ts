/** The view Tasks: the master filters, sorts and counts, and only the lines in sight are fetched and drawn. */
import type { VNode } from 'preact';
import { useEffect, useLayoutEffect, useRef, useState } from 'preact/hooks';
import type { TaskLine } from '../../../../protocol/tasks/task-search.ts';
import { html } from '../../../view/html.ts';
import { useSight } from '../../../view/virtual-list.ts';
import { address, go, hrefOf, setQuery } from '../../frame/address.ts';
import { useKeys } from '../../frame/keys.ts';
import { Deeds } from './deeds.ts';
import { Head, Row, type RowDeeds, rowIdOf, sorts } from './rows.ts';
import { Nothing, SearchBar } from './search-bar.ts';
import { type Choice, finishedWords, wordsFor } from './search-text.ts';
import { type Question, useList } from './use-list.ts';

/** These three as in styles/tasks.css. */
const HEAD_PX = 32;
const ROW_PX = { wide: 32, narrow: 56 };
const narrow = matchMedia('(max-width: 720px)');
/** As the master takes them. */
const OPEN_MAX = 50;
const CHOSEN_MAX = 300;
const NONE: Choice = new Set();

/** Where the list was left for a task, so that Back leads to that very line. */
let left = { list: '', scrollTop: 0, here: 0, lineCount: 0 };

export function Tasks(): VNode {
  const { q: text = '', sort, reverse, open = '' } = address.value.query;
  const question: Question = {
    search: finishedWords(text),
    sort: sorts.find((one) => one === sort) ?? 'age',
    reverse: reverse !== undefined,
    open: open
      .split(',')
      .filter((id) => /^[\w-]+$/.test(id))
      .slice(-OPEN_MAX),
  };
  const list = JSON.stringify([question.search, question.sort, question.reverse]);
  const [start] = useState(left.list === list ? left : undefined);
  const grid = useRef<HTMLDivElement>(null);
  const rowPx = useRowHeight();
  const [wantedHere, setHere] = useState(start?.here ?? 0);
  // A choice is of one search: with other words the same ticks would mean other tasks.
  const [made, setMade] = useState<{ search: string; choice: Choice }>();
  const choice = made?.search === question.search ? made.choice : NONE;
  const setChoice = (next: Choice) => setMade({ search: question.search, choice: next });
  const hasChoice = choice === 'all' || choice.size > 0;

  const sight = useSight(grid, rowPx, Number.POSITIVE_INFINITY);
  const mayMove = () =>
    !hasChoice && grid.current?.scrollTop === 0 && !grid.current.matches(':hover, :focus-within');
  const { value: part, error, renew } = useList(question, sight, mayMove);
  const lineCount = part?.lineCount ?? start?.lineCount ?? 0;
  const here = Math.max(0, Math.min(wantedHere, lineCount - 1));
  const lineAt = (index: number) => part?.lines[index - part.offset];
  const taskAt = (index: number) => {
    const line = lineAt(index);
    return line === undefined || 'forgotten' in line ? undefined : line;
  };

  useLayoutEffect(() => {
    const isBack = left.list === list && start === left;
    grid.current!.scrollTop = isBack ? left.scrollTop : 0;
    if (!isBack) setHere(0);
    if (made?.search !== question.search) setMade(undefined);
  }, [list]);
  // Scrolling draws the list again.
  useLayoutEffect(() => {
    left = { list, here, lineCount, scrollTop: grid.current!.scrollTop };
  });

  const moveTo = (index: number) => {
    const element = grid.current!;
    const to = Math.max(0, Math.min(lineCount - 1, index));
    const lowest = HEAD_PX + (to + 1) * rowPx - element.clientHeight;
    element.scrollTop = Math.min(to * rowPx, Math.max(lowest, element.scrollTop));
    element.focus();
    setHere(to);
  };
  const isChosen = (id: string | undefined) => choice === 'all' || choice.has(id ?? '');
  /** From one line to another: all become what the last is to be. */
  const choose = (from: number, to: number) => {
    if (choice === 'all') return;
    const next = new Set(choice);
    const isAdded = !isChosen(taskAt(to)?.taskId);
    for (let index = Math.min(from, to); index <= Math.max(from, to); index++) {
      const id = taskAt(index)?.taskId;
      if (id !== undefined && !isAdded) next.delete(id);
      else if (id !== undefined && next.size < CHOSEN_MAX) next.add(id);
    }
    setChoice(next);
    setHere(to);
  };
  const chooseAll = () => setChoice(choice === 'all' ? NONE : 'all');
  const setOpen = (line: TaskLine | undefined, isOpen: boolean) => {
    const id = line?.array === undefined ? line?.arrayId : line.taskId;
    if (id === undefined) return;
    const others = question.open.filter((other) => other !== id);
    setQuery({ open: (isOpen ? [...others, id] : others).join() }, { replace: true });
  };
  const close = () => {
    const line = taskAt(here);
    const array = part?.lines.findIndex(({ taskId }) => taskId === line?.arrayId) ?? -1;
    if (array >= 0) moveTo(part!.offset + array);
    setOpen(line, false);
  };
  const step = (by: number) => () =>
    moveTo(grid.current === document.activeElement ? here + by : here);
  const linesInSight = () => Math.floor((grid.current!.clientHeight - HEAD_PX) / rowPx);
  const openTask = () => taskAt(here) && go(hrefOf('task', taskAt(here)!.taskId));
  useKeys({
    j: ['Next line', step(1)],
    k: ['Line before', step(-1)],
    x: ['Choose this line', () => choose(here, here)],
    a: ['Choose all that are found', chooseAll],
    Escape: ['Choose none', () => setChoice(NONE)],
    Enter: ['Open this task', openTask],
    ArrowRight: ['Open an array', () => setOpen(taskAt(here), true)],
    ArrowLeft: ['Close an array', close],
    n: ['Show what is new', renew],
  });
  const gridKeys: Readonly<Record<string, () => void>> = {
    ArrowDown: step(1),
    ArrowUp: step(-1),
    PageDown: () => moveTo(here + linesInSight()),
    PageUp: () => moveTo(here - linesInSight()),
    Home: () => moveTo(0),
    End: () => moveTo(lineCount - 1),
    ' ': () => choose(here, here),
  };
  const onKeyDown = (event: KeyboardEvent) => {
    if (event.target !== grid.current || !(event.key in gridKeys)) return;
    event.preventDefault();
    gridKeys[event.key]!();
  };

  const rowDeeds = useRef<RowDeeds>(undefined);
  rowDeeds.current = {
    choose: (index, isRange) => choose(isRange ? here : index, index),
    fold: (index, isOpen) => setOpen(taskAt(index), isOpen),
  };
  const first = Math.min(sight.first, lineCount);
  const end = part === undefined ? first : Math.min(sight.end, lineCount);
  const rows = Array.from({ length: end - first }, (_, at) => {
    const index = first + at;
    const line = taskAt(index);
    const isOpen = part!.open.includes(line?.taskId ?? '');
    const isImplied = isChosen(line?.arrayId);
    return html`<${Row} key=${index} index=${index} line=${lineAt(index)} isHere=${index === here}
      isOpen=${isOpen} isImplied=${isImplied} isChosen=${isImplied || isChosen(line?.taskId)} deeds=${rowDeeds} />`;
  });
  const isEmpty = part === undefined || lineCount === 0;
  return html`<div class="tasks">
    <${SearchBar} text=${text} part=${part} error=${error} renew=${renew} enterList=${() => moveTo(here)} />
    ${part?.warnings?.map((warning) => html`<p class="warned">${warning}</p>`)}
    <section class="panel" aria-label="Tasks that are found">
      <div ref=${grid} class="task-grid" role="treegrid" tabindex="0" aria-label="Tasks" aria-multiselectable="true"
        aria-rowcount=${lineCount + 1} aria-busy=${part?.search !== question.search} onKeyDown=${onKeyDown}
        aria-activedescendant=${here >= first && here < end ? rowIdOf(here) : undefined}>
        <${Head} question=${question} isAllChosen=${choice === 'all'} chooseAll=${chooseAll} />
        <div role="rowgroup" style=${{ height: `${lineCount * rowPx}px`, paddingTop: `${first * rowPx}px` }}>
          ${rows}
        </div>
      </div>
      ${isEmpty && html`<${Nothing} text=${text} part=${part} error=${error} />`}
      ${hasChoice && html`<${Deeds} search=${wordsFor(question.search, choice)} clear=${() => setChoice(NONE)} />`}
    </section>
  </div>`;
}

function useRowHeight(): number {
  const [isNarrow, setNarrow] = useState(narrow.matches);
  useEffect(() => {
    const read = () => setNarrow(narrow.matches);
    narrow.addEventListener('change', read);
    return () => narrow.removeEventListener('change', read);
  }, []);
  return isNarrow ? ROW_PX.narrow : ROW_PX.wide;
}
