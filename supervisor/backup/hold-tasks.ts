/**
 * Holds the batch work of a state that has lost its later writes, because that work may have been
 * done since. The instances of services are not held.
 */

import type { StateImage } from '#actors/coord/znodes/image.ts';
import { successor } from '#actors/coord/znodes/snapshot/snapshot.ts';
import { holdAfterRestore } from '#actors/framework/tasks/model/held-state.ts';
import type { Task } from '#actors/framework/tasks/model/task.ts';
import {
  buildInitialState,
  decodeTaskNode,
  decodeTaskState,
  restoreTask,
  type TaskStateNode,
} from '#actors/framework/tasks/model/task-codec.ts';
import { decodeStored } from '#protocol/core/checks.ts';
import { encodeRecord } from '#protocol/core/codec.ts';
import type { TaskId } from '#protocol/core/ids.ts';
import { findServiceName, ONE_OFF_LABEL } from '#protocol/tasks/service-tasks.ts';
import { treePaths } from '#protocol/znodes/paths.ts';
import { storedProgress } from '#protocol/znodes/stored-records.ts';
import { tryRead } from '#runtime/basics/try-read.ts';

const TASK_PATH = new RegExp(`^${treePaths.tasks}/../([^/]+)$`);
const SEGMENT_PATH = new RegExp(`^${treePaths.calls}/(\\d+)$`);
const PROGRESS_PATH = new RegExp(`^${treePaths.schedules}/[^/]+/state$`);

/**
 * Returns the number of tasks that it has marked, without calls. An array counts as one. With
 * `keepsAgents`, a running task goes on, and is held only if it has to start again.
 */
export function holdUnfinishedTasks(
  image: StateImage,
  nowMs: number,
  { keepsAgents }: { readonly keepsAgents: boolean },
): number {
  const marked = new Set<TaskId>();
  let segments = 0;
  for (let node = image.tree.find('/'); node !== undefined; node = successor(node)) {
    const id = TASK_PATH.exec(node.path)?.[1] as TaskId | undefined;
    const serial = SEGMENT_PATH.exec(node.path)?.[1];
    if (serial !== undefined) segments = Math.max(segments, Number(serial) + 1);
    if (PROGRESS_PATH.test(node.path)) markSchedule(image, node.path, nowMs);
    const found = id && readTask(image, id);
    if (!found || found.task.chart.isFinal || !isBatchWork(found.task)) continue;
    const { task, stored } = found;
    const held = holdAfterRestore(task, stored, nowMs);
    const state = held ?? stored;
    // The first leader gives up an attempt that has no launches, and does not wait for its agent.
    writeState(image, task.id, keepsAgents ? state : { ...state, launches: undefined });
    if (held !== undefined) marked.add(task.element?.array.id ?? task.id);
  }
  if (segments > 0) markCalls(image, segments);
  return marked.size;
}

function isBatchWork({ request }: Task): boolean {
  return findServiceName(request) === undefined || request.labels?.[ONE_OFF_LABEL] !== undefined;
}

/** The leader holds the unfinished calls that an empty segment follows. Only it can decrypt them. */
function markCalls({ tree, zxid }: StateImage, segments: number): void {
  const parent = tree.find(treePaths.calls)!;
  const created = { path: treePaths.callSegment(segments), data: new Uint8Array() };
  tree.create(parent, { ...parent.record(), ...created, czxid: zxid, mzxid: zxid, pzxid: zxid });
}

function readTask(
  image: StateImage,
  id: TaskId,
): { task: Task; stored: TaskStateNode } | undefined {
  try {
    const node = decodeTaskNode(image.tree.find(treePaths.task(id))!.data);
    const data = image.tree.find(treePaths.taskState(id))?.data;
    const state = data && decodeTaskState(data);
    const task = restoreTask(
      id,
      node,
      state,
      node.element && readTask(image, node.element.array)!.task,
    );
    return { task, stored: state ?? buildInitialState(node, task.request) };
  } catch {
    // The record is damaged. A leader skips it too, and reports it.
    return undefined;
  }
}

function writeState({ tree, zxid }: StateImage, id: TaskId, state: TaskStateNode): void {
  const path = treePaths.taskState(id);
  const data = encodeRecord(state);
  const node = tree.find(path);
  if (node !== undefined) tree.setData(node, data, zxid, node.mtimeMs);
  else {
    // A task that has been queued since its submission has no state znode.
    const parent = tree.find(treePaths.task(id))!;
    tree.create(parent, { ...parent.record(), path, data, czxid: zxid, mzxid: zxid, pzxid: zxid });
  }
}

/** The leader holds the run with which a schedule catches up. */
function markSchedule({ tree, zxid }: StateImage, path: string, restoredAtMs: number): void {
  const node = tree.find(path)!;
  const progress = tryRead(() => decodeStored(node.data, storedProgress));
  // As in `readTask`.
  if (progress === undefined) return;
  tree.setData(node, encodeRecord({ ...progress, restoredAtMs }), zxid, node.mtimeMs);
}
