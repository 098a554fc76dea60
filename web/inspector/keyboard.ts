/** The inspector's keyboard shortcuts, in one table that also feeds the help dialog. */

import * as store from '../live/store.ts';
import type { ActorRow } from '../model/actor-list.ts';
import { cycleTheme } from '../ui/theme.ts';
import { filterInputId } from './actor-sidebar.ts';
import { eventLogId } from './timeline/event-log.ts';

interface Key {
  /** Values of `KeyboardEvent.key`. */
  readonly keys: readonly string[];
  readonly shown: readonly string[];
  readonly description: string;
  readonly run: () => void;
}

export const keyGroups: readonly { readonly title: string; readonly keys: readonly Key[] }[] = [
  {
    title: 'Actors',
    keys: [
      {
        keys: ['j', 'ArrowDown'],
        shown: ['j', '↓'],
        description: 'next actor',
        run: () => moveCursor(1),
      },
      {
        keys: ['k', 'ArrowUp'],
        shown: ['k', '↑'],
        description: 'previous actor',
        run: () => moveCursor(-1),
      },
      {
        keys: ['Enter'],
        shown: ['Enter'],
        description: 'open its chart',
        run: () => openAtCursor(store.openAlone),
      },
      {
        keys: ['o'],
        shown: ['o'],
        description: 'open beside, or close',
        run: () => openAtCursor(toggleBeside),
      },
      { keys: ['/'], shown: ['/'], description: 'filter', run: focusFilter },
      {
        keys: ['Escape'],
        shown: ['Esc'],
        description: 'close the last thing opened',
        run: closeLast,
      },
    ],
  },
  {
    title: 'Time',
    keys: [
      {
        keys: ['ArrowLeft', '['],
        shown: ['←', '['],
        description: 'one event back',
        run: () => store.stepBy(-1),
      },
      {
        keys: ['ArrowRight', ']'],
        shown: ['→', ']'],
        description: 'one event forward',
        run: () => store.stepBy(1),
      },
      { keys: [' '], shown: ['Space'], description: 'pause or resume', run: store.togglePause },
      { keys: ['l'], shown: ['l'], description: 'live', run: store.goLive },
    ],
  },
  {
    title: 'Charts',
    keys: [
      { keys: ['f'], shown: ['f'], description: 'fit all charts', run: fitAll },
      { keys: ['x'], shown: ['x'], description: 'close all charts', run: () => store.openAll([]) },
      { keys: ['t'], shown: ['t'], description: 'switch theme', run: cycleTheme },
      { keys: ['?'], shown: ['?'], description: 'show this help', run: toggleHelp },
    ],
  },
];

const actions = new Map(
  keyGroups.flatMap(({ keys }) =>
    keys.flatMap((key) => key.keys.map((name) => [name, key.run] as const)),
  ),
);

/** In the event log, the up and down arrows step through the events. */
const logActions = new Map([
  ...actions,
  ['ArrowUp', () => store.stepBy(-1)],
  ['ArrowDown', () => store.stepBy(1)],
]);

export function listenToKeys(): void {
  addEventListener('keydown', (event) => {
    if (event.ctrlKey || event.metaKey || event.altKey || event.defaultPrevented) return;
    if (store.helpShown.value) {
      if (event.key === '?') toggleHelp();
      return;
    }
    const target = event.target instanceof HTMLElement ? event.target : document.body;
    if (target.id === filterInputId && !isFilterKey(event.key)) return;
    // A focused button handles these keys itself.
    if (target instanceof HTMLButtonElement && (event.key === 'Enter' || event.key === ' ')) return;
    const isInLog = target.closest(`#${eventLogId}`) !== null;
    const action = (isInLog ? logActions : actions).get(event.key);
    if (action === undefined) return;
    event.preventDefault();
    if (target.id === filterInputId && (event.key === 'Escape' || event.key === 'Enter'))
      target.blur();
    action();
  });
}

/** Keys that stay active in the filter box, to choose from the list below it. */
const isFilterKey = (key: string) => ['ArrowDown', 'ArrowUp', 'Enter', 'Escape'].includes(key);

function moveCursor(direction: -1 | 1): void {
  const actors = store.list.value.rows.filter((row): row is ActorRow => row.row === 'actor');
  if (actors.length === 0) return;
  const index = actors.findIndex(({ actor }) => actor.sessionId === store.cursor.value);
  const next = index < 0 ? 0 : Math.min(actors.length - 1, Math.max(0, index + direction));
  store.cursor.value = actors[next]!.actor.sessionId;
}

function openAtCursor(open: (sessionId: string) => void): void {
  const isListed = store.list.value.rows.some(
    (row) => row.row === 'actor' && row.actor.sessionId === store.cursor.value,
  );
  // There is no cursor yet, or its actor has left the list, for example through the filter. We take
  // the first listed actor instead.
  if (!isListed) {
    store.cursor.value = undefined;
    moveCursor(1);
  }
  if (store.cursor.value !== undefined) open(store.cursor.value);
}

function toggleBeside(sessionId: string): void {
  if (store.open.value.includes(sessionId)) store.close(sessionId);
  else store.openBeside(sessionId);
}

function focusFilter(): void {
  const input = document.getElementById(filterInputId) as HTMLInputElement;
  input.focus();
  input.select();
}

function closeLast(): void {
  if (store.selected.value !== undefined) store.selected.value = undefined;
  else if (store.filter.value !== '') store.filter.value = '';
  else if (store.moment.value !== undefined) store.goLive();
  else if (store.open.value.length > 0) store.close(store.open.value.at(-1)!);
}

function fitAll(): void {
  for (const button of document.querySelectorAll<HTMLButtonElement>('[data-fit]')) button.click();
}

function toggleHelp(): void {
  store.helpShown.value = !store.helpShown.value;
}
