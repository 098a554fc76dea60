/** Builds the znode records that a master would write for running tasks. */

import type { WriteGroup } from '#actors/client/system/bundled-framework.ts';
import { systemAcl } from '#actors/client/system-acl.ts';
import { taskChart } from '#actors/framework/tasks/model/chart.ts';
import { buildAttemptId } from '#actors/framework/tasks/model/identity.ts';
import type { Task } from '#actors/framework/tasks/model/task.ts';
import { buildWrites, encodeTaskState } from '#actors/framework/tasks/model/task-codec.ts';
import type { LaunchRecordFields } from '#actors/master/bundled/launch-record.ts';
import { createCipher } from '#actors/testing/cipher.ts';
import { LOCAL_USER } from '#protocol/auth/owners.ts';
import type { AgentId, AttemptId, TaskId } from '#protocol/core/ids.ts';
import type { Resources } from '#protocol/resources/resources.ts';
import { submitRequest } from '#protocol/tasks/task-request.ts';

export const RESOURCES: Resources = { cpus: 1, mem: 1024, disk: 0, gpus: 0, ports: [] };
const REQUEST = submitRequest.parse({
  name: 'work',
  command: './work',
  resources: { cpus: RESOURCES.cpus, mem: RESOURCES.mem },
});

export function buildAgentId(index: number): AgentId {
  return `agent-${index}` as AgentId;
}

/** Returns the attempt ID and the records of one running task. */
export function buildRunningTask(
  agentId: AgentId,
  order: number,
  atMs: number,
  digest: string,
): { readonly attemptId: AttemptId; readonly records: WriteGroup } {
  const id = `work-${order.toString(16).padStart(10, '0')}` as TaskId;
  const attemptId = buildAttemptId({ id, submittedAtMs: atMs, order }, 1);
  const hostname = `${agentId}.example.org`;
  const request = { ...REQUEST, command: `./work --part ${order} --input data/${order}.csv` };
  const states = ['TASK_QUEUED', 'TASK_STAGING', 'TASK_STARTING', 'TASK_RUNNING'] as const;
  const task: Task = {
    id,
    owner: LOCAL_USER,
    order,
    submittedAtMs: atMs,
    request,
    chart: taskChart.restore({
      value: 'running',
      context: { attemptsLeft: 0, killRequested: false, held: false },
    }),
    attempts: 1,
    attempt: {
      attemptId,
      agentId,
      hostname,
      resources: RESOURCES,
      stagedAtMs: atMs,
      startedAtMs: atMs,
    },
    history: states.map((state) => ({ state, atMs, attemptId })),
    pins: 0,
  };
  const record: LaunchRecordFields = {
    phase: 'running',
    kind: request.name,
    updateNumber: 2,
    statuses: 2,
  };
  const encodeState = () => encodeTaskState(task, { getRecord: () => record });
  return {
    attemptId,
    records: buildWrites(task, 'create', systemAcl(digest), encodeState, createCipher(digest)),
  };
}
