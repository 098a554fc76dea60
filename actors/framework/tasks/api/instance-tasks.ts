/** Runs the instances of services as tasks. */

import type { AttemptRelay } from '#actors/client/system/attempt-relay.ts';
import { parseQualifiedName } from '#protocol/auth/owned-names.ts';
import { LOCAL_USER } from '#protocol/auth/owners.ts';
import type { TaskId } from '#protocol/core/ids.ts';
import { limits } from '#protocol/core/limits.ts';
import { fromMesos } from '#protocol/resources/mesos-resources.ts';
import type { ResourceRequest } from '#protocol/resources/resources.ts';
import { findServiceName, ONE_OFF_LABEL } from '#protocol/tasks/service-tasks.ts';
import type { InstanceTasks, SecretUser } from '../../services/model/contract.ts';
import { listScheduledTasks } from '../cron/store.ts';
import { toResourceRequest } from '../lifecycle/translation.ts';
import type { Submission } from '../model/submission.ts';
import type { Task } from '../model/task.ts';
import { sealRequest } from '../submit/secrets.ts';
import type { TaskComponents } from './components.ts';

const TAIL_BYTES = 4096;

export function createInstanceTasks(
  components: TaskComponents,
  submit: (submission: Submission) => Task,
): InstanceTasks {
  const { deps, admission, taskStore, lifecycle } = components;
  const find = (taskId: string) => taskStore.get(taskId as TaskId);
  return {
    admit: (entrance, candidate, caller) => void admission.admit(entrance, candidate, caller),
    seal: (submission, next, refuse) => sealRequest(deps, submission, next, refuse),
    listSecretUsers: () => listSecretUsers(components),
    checkLease: (lease, next, refuse) =>
      lifecycle.leases.refresh([{ request: { lease } }], next, refuse),
    getDemand(request) {
      const demand = toResourceRequest({ request, owner: LOCAL_USER });
      const resources = { ...fromMesos(demand.resources as never), ports: demand.port_count };
      return { resources: resources as ResourceRequest, unnamed: demand.unnamed };
    },
    toResourceRequest: (request, owner) => toResourceRequest({ request, owner }),
    submit: (template, owner, usesReserve = true) => submit({ ...template, owner, usesReserve }).id,
    get(taskId) {
      const task = find(taskId);
      if (task === undefined) return undefined;
      const { chart, attempt, reason, message, exitCode, signal, killedAfterSeconds, memoryKill } =
        task;
      return {
        number: task.order,
        state: chart.state,
        attempt,
        history: task.history,
        reason,
        message,
        exitCode,
        signal,
        killedAfterSeconds,
        memoryKill,
      };
    },
    kill: (taskId, graceSeconds) => lifecycle.kill(find(taskId)!, graceSeconds),
    killQueuedOneOffs({ name, owner }, message) {
      const atMs = deps.ports.clock.wallMs();
      for (const task of taskStore.all()) {
        const { chart, request } = task;
        if (chart.state !== 'TASK_QUEUED' || !request.labels?.[ONE_OFF_LABEL]) continue;
        if (task.owner === owner && findServiceName(request) === name)
          lifecycle.send(task, 'KILL_REQUESTED', { atMs, reason: 'REASON_TASK_KILLED', message });
      }
    },
    explain: (requestId) => deps.launches.explainRequest(requestId, true)?.summary,
    explainQuota(request, owner) {
      const found = deps.launches.dryRun(toResourceRequest({ request, owner }));
      return found.waitingFor === 'quota' ? found.summary : undefined;
    },
    readReport(taskId, done) {
      const attempt = find(taskId)?.attempt;
      if (attempt === undefined) return done('');
      deps.launches.relay.readOutput(
        attempt,
        { stream: 'report', offset: 0, length: limits.outputChunkBytes },
        ({ data }) => done(new TextDecoder().decode(data)),
        () => done(''),
      );
    },
    readTail: (taskId, stream, done) => readTail(deps.launches.relay, find(taskId), stream, done),
  };
}

function* listSecretUsers({ schedules, taskStore }: TaskComponents): Generator<SecretUser> {
  for (const { name, definition } of schedules.store.byName.values())
    for (const { request } of listScheduledTasks(definition))
      yield { label: `schedule ${parseQualifiedName(name).name}`, request };
  for (const { id, order, element, request } of taskStore.liveLimit.withNamedSecrets)
    if (element === undefined) yield { label: `task ${order}`, taskId: id, request };
}

/** The first read returns the size of the stream, and a second one its end. */
function readTail(
  relay: AttemptRelay,
  task: Task | undefined,
  stream: 'stdout' | 'stderr',
  done: (text: string) => void,
  offset = 0,
): void {
  if (task?.attempt === undefined) {
    done('');
    return;
  }
  const onRead = ({ data, size }: { data: Uint8Array; size: number }) => {
    if (offset === 0 && size > TAIL_BYTES) readTail(relay, task, stream, done, size - TAIL_BYTES);
    else done(new TextDecoder().decode(data));
  };
  relay.readOutput(task.attempt, { stream, offset, length: TAIL_BYTES }, onRead, () => done(''));
}
