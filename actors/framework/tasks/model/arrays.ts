/**
 * Arrays: one request that runs once for each of its elements. An element is a task as any other, made when its turn is
 * near, so that a hundred thousand of them cost the tree what one task costs until they run. The array itself is a task
 * without an attempt: it runs while its elements do, and has finished when all have.
 */

import { MesozooError } from '../../../../protocol/core/errors.ts';
import type { TaskId } from '../../../../protocol/core/ids.ts';
import { lineWithValue, withValue } from '../../../../protocol/tasks/arrays/array-values.ts';
import {
  IndexSet,
  type Indices,
  indicesOf,
  parseIndices,
} from '../../../../protocol/tasks/arrays/index-ranges.ts';
import type { ArrayView, Used } from '../../../../protocol/tasks/task-api.ts';
import type { TaskRequest } from '../../../../protocol/tasks/task-request.ts';
import type { Clock } from '../../../ports/actor.ts';
import { type MadeByArray, noteMaker } from '../files/makers.ts';
import type { TaskBook } from './book.ts';
import { newTaskChart } from './chart.ts';
import { dependenciesOfElement, elementsThatCanRun } from './dependencies.ts';
import type { Fact, TaskLife } from './life.ts';
import type { Task } from './task.ts';
import { spentBy } from './tries.ts';

/** Elements of one array that wait in line: enough to fill what comes free in one turn. */
const WAITING_MAX = 256;

/** How far an array has come. */
export class ArrayProgress {
  /** Position of the next element that is to be made. */
  next = 0;
  /** Positions of those that ended otherwise than finished, also of those that were killed before they were made. */
  readonly unfinished: IndexSet;
  /** Made, and not ended; by position. */
  readonly live = new Map<number, Task>();
  /** Live ones that were launched at least once. */
  started = 0;
  /** Of the kill that was asked for. */
  killGraceSeconds: number | undefined;
  /** No element starts. */
  held: boolean;
  /** Elements in the book, ended ones too: the array stays as long as they do. */
  kept = 0;
  made: MadeByArray | undefined;
  /** By those that have ended. */
  used: Used | undefined;

  readonly elements: Indices;

  constructor({ array, held }: TaskRequest, kept?: ArrayNode) {
    this.elements = indicesOf(array!);
    this.held = (kept === undefined ? held : kept.held) ?? false;
    this.made = kept?.made;
    this.used = kept?.used;
    this.next = kept?.next ?? 0;
    this.unfinished = IndexSet.parse(kept?.unfinished ?? '');
  }

  /** Of the element with this index; undefined until it has ended. */
  hasFinished(index: number): boolean | undefined {
    const position = this.elements.positionOf(index);
    if (position === undefined || this.unfinished.has(position)) return false;
    return position >= this.next || this.live.has(position) ? undefined : true;
  }
}

/** Of `ArrayProgress`, what the tree keeps. */
export interface ArrayNode {
  readonly held?: boolean | undefined;
  readonly next: number;
  readonly unfinished: string;
  readonly made?: MadeByArray | undefined;
  readonly used?: Used | undefined;
}

export interface Element {
  readonly array: Task;
  readonly position: number;
}

export interface ArraysDeps {
  readonly clock: Clock;
  readonly book: TaskBook;
  readonly life: TaskLife;
}

export class Arrays {
  private readonly deps: ArraysDeps;

  constructor(deps: ArraysDeps) {
    this.deps = deps;
  }

  /** Its elements may run. Also for one that was read from the tree, when its elements are in the book. */
  goOn(array: Task): void {
    this.feed(array);
    this.deps.life.elementsEnded(array);
    this.endIfDone(array);
  }

  /** An element that was read from the tree, which may know more than its array. */
  recovered(task: Task): void {
    const { array, position } = task.element!;
    const progress = array.array!;
    progress.next = Math.max(progress.next, position + 1);
    noteMaker(task);
    if (!task.chart.isFinal) {
      progress.live.set(position, task);
      if (task.attempts > 0) progress.started += 1;
    } else if (task.chart.state !== 'TASK_FINISHED') progress.unfinished.add(position);
  }

  /** An element was launched, the first time or again. */
  launched({ element, attempts }: Task): void {
    if (element === undefined || attempts !== 1) return;
    const { array } = element;
    array.array!.started += 1;
    this.run(array);
    this.goOn(array);
  }

  ended(task: Task): void {
    const { element, chart, attempts } = task;
    const { array, position } = element!;
    const progress = array.array!;
    progress.live.delete(position);
    noteMaker(task);
    if (attempts > 0) progress.started -= 1;
    if (chart.state !== 'TASK_FINISHED') progress.unfinished.add(position);
    if (task.attempt?.used !== undefined)
      progress.used = {
        cpuSeconds: (progress.used?.cpuSeconds ?? 0) + spentBy(task).cpuSeconds,
        memMiB: Math.max(progress.used?.memMiB ?? 0, task.attempt.used.memMiB ?? 0) || undefined,
      };
    this.deps.book.changed(array, array.chart.state);
    this.goOn(array);
  }

  /** The elements that live end as by `kill`; no others are made. */
  stop(array: Task, kill: (element: Task) => void): void {
    const progress = array.array!;
    const { count } = progress.elements;
    for (; progress.next < count; progress.next++) progress.unfinished.add(progress.next);
    for (const element of [...progress.live.values()]) kill(element);
    this.goOn(array);
  }

  /** Those that run already go on. */
  hold(array: Task, isHeld: boolean, each: (element: Task) => void): void {
    const progress = array.array!;
    progress.held = isHeld;
    for (const element of [...progress.live.values()]) if (!element.chart.isActive) each(element);
    this.deps.book.changed(array, array.chart.state);
    if (!isHeld) this.goOn(array);
  }

  /** Of some elements, by their indices: those that were not made yet never are. Throws BAD_REQUEST, TASK_ENDED. */
  stopSome(array: Task, indices: string, kill: (element: Task) => void): void {
    const progress = array.array;
    if (progress === undefined)
      throw new MesozooError('BAD_REQUEST', `elements: task ${array.id} is no array`);
    if (array.chart.isFinal)
      throw new MesozooError('TASK_ENDED', `task ${array.id} has ended as ${array.chart.state}`);
    // There may be many more of these than elements.
    const wanted = parseIndices(indices)!;
    const { elements, next, unfinished } = progress;
    const isWanted = (position: number) => wanted.positionOf(elements.at(position)) !== undefined;
    for (let position = next; position < elements.count; position++)
      if (isWanted(position)) unfinished.add(position);
    for (const element of [...progress.live.values()])
      if (isWanted(element.element!.position)) kill(element);
    this.deps.book.changed(array, array.chart.state);
    this.goOn(array);
  }

  /** Makes elements as long as they could be of use. */
  private feed(array: Task): void {
    const { book } = this.deps;
    const progress = array.array!;
    const { live, elements } = progress;
    const atOnce = array.request.array!.atOnce ?? Number.POSITIVE_INFINITY;
    const before = progress.next;
    let canRun: ((index: number) => boolean) | undefined;
    while (
      isUnderWay(array) &&
      !progress.held &&
      progress.next < elements.count &&
      live.size < atOnce &&
      live.size - progress.started < WAITING_MAX
    ) {
      const position = progress.next++;
      if (progress.unfinished.has(position)) continue;
      canRun ??= elementsThatCanRun(book, array.request);
      const index = elements.at(position);
      if (canRun(index)) this.make(array, position, index);
      // There may be a million of these at one stroke: none of them becomes a task.
      else progress.unfinished.add(position);
    }
    if (progress.next !== before) book.changed(array, array.chart.state);
  }

  private make(array: Task, position: number, index: number): void {
    const { life, clock } = this.deps;
    const request = requestOf(array, position);
    const element: Task = {
      id: `${array.id}_${index}` as TaskId,
      owner: array.owner,
      order: array.order,
      submittedAtMs: array.submittedAtMs,
      request,
      element: { array, position },
      chart: newTaskChart(request.retry.attempts),
      attempts: 0,
      history: [],
      openDependencies: 0,
      pins: 0,
    };
    array.array!.live.set(position, element);
    life.accept(element, { atMs: clock.wallMs() });
  }

  private run(array: Task): void {
    const { life, clock } = this.deps;
    const fact: Fact = { atMs: clock.wallMs() };
    if (array.chart.value !== 'queued') return;
    life.send(array, 'LAUNCHED', fact);
    life.send(array, 'ATTEMPT_RUNNING', fact);
  }

  private endIfDone(array: Task): void {
    const { life, clock } = this.deps;
    const { next, live, unfinished, elements } = array.array!;
    const { count } = elements;
    if (live.size > 0 || next < count || !isUnderWay(array)) return;
    // All were killed before one had started.
    this.run(array);
    const fact: Fact = { atMs: clock.wallMs() };
    if (unfinished.size === 0) life.send(array, 'ATTEMPT_FINISHED', { ...fact, exitCode: 0 });
    else
      life.send(array, array.chart.context.killRequested ? 'ATTEMPT_KILLED' : 'ATTEMPT_FAILED', {
        ...fact,
        message: `${unfinished.size} of ${count} elements did not finish: ${unfinishedOf(array.array!)}`,
      });
  }
}

/** It waits neither for other tasks nor for its begin, and has not ended. */
function isUnderWay({ chart }: Task): boolean {
  return chart.value === 'queued' || chart.isActive;
}

/** What an element runs: the array's request, with its own index and value. */
export function requestOf({ id, request, array: progress }: Task, position: number): TaskRequest {
  const { array, idempotencyKey, held, ...common } = request;
  const index = progress!.elements.at(position);
  const value = array!.values?.[position];
  const fill = (word: string) => (value === undefined ? word : withValue(word, value));
  const line =
    value === undefined || common.command === undefined
      ? undefined
      : lineWithValue(common.command, value);
  return {
    ...common,
    dependsOn: dependenciesOfElement(request, index),
    ...(common.argv !== undefined && { argv: common.argv.map(fill) }),
    ...(line && { command: line.command }),
    env: {
      ...common.env,
      ...line?.env,
      MESOZOO_ARRAY_ID: id,
      MESOZOO_INDEX: String(index),
      ...(value !== undefined && { MESOZOO_VALUE: value }),
    },
  };
}

/** How many elements wait for their turn, and are no tasks yet. */
export function toBeMade({ elements, next, unfinished }: ArrayProgress): number {
  return elements.count - next - (unfinished.size - unfinished.countBelow(next));
}

export function arrayViewOf(progress: ArrayProgress): ArrayView {
  const { next, live, started, unfinished, elements } = progress;
  // Those that were killed before their turn have ended too.
  const ended = next - live.size + unfinished.size - unfinished.countBelow(next);
  return {
    elements: elements.count,
    waiting: elements.count - ended - started,
    passed: next,
    running: started,
    finished: ended - unfinished.size,
    unfinished: unfinished.size,
    ...(progress.held && ended < elements.count && { held: true }),
    ...(progress.used && { used: progress.used }),
    ...(unfinished.size > 0 && { unfinishedIndices: unfinishedOf(progress) }),
  };
}

/** Their indices, the first ones where there are many. */
function unfinishedOf({ unfinished, elements }: ArrayProgress): string {
  const parts: string[] = [];
  for (const [first, last] of unfinished.ranges()) {
    const [from, to] = [elements.at(first), elements.at(last)];
    if (to - from === last - first) parts.push(first === last ? `${from}` : `${from}-${to}`);
    else
      for (let at = first; at <= last && parts.length < PARTS_TOLD; at++)
        parts.push(String(elements.at(at)));
    if (parts.length >= PARTS_TOLD) return `${parts.slice(0, PARTS_TOLD).join(',')},…`;
  }
  return parts.join(',');
}

const PARTS_TOLD = 40;
