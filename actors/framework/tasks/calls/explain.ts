/** Says why a call waits, or where it runs. */

import type { Clock } from '#actors/ports/actor.ts';
import { pluralize } from '#protocol/core/format.ts';
import type { ExplainReply } from '#protocol/tasks/task-views.ts';
import { type Call, getFunctionKey } from '../model/calls.ts';
import type { FunctionStore } from '../store/function-store.ts';
import type { CallDispatcher } from './dispatcher.ts';

type Explanation = Pick<ExplainReply, 'summary' | 'waitingFor' | 'remedy' | 'waitEndsAtMs'>;

/** Returns undefined unless the call waits for a slot, or has one. */
export function explainCall(
  { registry, slots, monitor }: CallDispatcher,
  functions: FunctionStore,
  clock: Clock,
  task: Call,
): Explanation | undefined {
  if (task.chart.isActive) {
    const worker = registry.all.get(task.attempt!.worker!)!;
    const name = `a worker${worker.task ? ` (task ${worker.task.order})` : ''} on ${worker.hostname}`;
    if (worker.unreachableSinceMs === undefined)
      return {
        summary:
          task.chart.state === 'TASK_KILLING'
            ? `its signal is aborted; if the function does not end, ${name} is replaced`
            : `it ${task.chart.value === 'running' ? 'runs in' : 'has been given to'} ${name}`,
      };
    const leftMs = monitor.getWaitEndMs(task, worker) - clock.monotonicMs();
    const isLimited = Number.isFinite(leftMs);
    return {
      summary: `it was given to ${name}, which is unreachable; the call may still run, so it waits ${isLimited ? `for ${Math.ceil(Math.max(0, leftMs) / 1000)} s more` : 'until the host returns'}`,
      waitingFor: 'agent',
      remedy: `reconnect the agent; to end the wait now, kill or requeue the call, or run "mesozoo agent gone ${worker.agentId}" if the agent will never return`,
      ...(isLimited && { waitEndsAtMs: Math.round(clock.wallMs() + leftMs) }),
    };
  }
  if (task.chart.value !== 'queued') return undefined;
  const key = getFunctionKey(task);
  const service = functions.all.get(key)?.service ?? 'SERVICE';
  const open = [...registry.listServing(key)].filter(({ isOpen }) => isOpen);
  const waitingFor = 'worker';
  if (open.length === 0)
    return {
      summary: `no worker serves the function "${task.request.function}" now`,
      waitingFor,
      remedy: `see "mesozoo service status ${service}", or deploy a service whose "functions" export it`,
    };
  if (task.runsAlone)
    return {
      summary:
        'a worker has died during its last attempt, so it waits for an idle one, to run alone',
      waitingFor,
    };
  const total = open.reduce((sum, { declaration }) => sum + declaration!.concurrency, 0);
  return {
    summary: `it waits for one of ${pluralize(total, 'slot')} in ${pluralize(open.length, 'worker')}, with ${pluralize(slots.countQueued(key) - 1, 'other call')} of its function`,
    waitingFor,
    remedy: `give the service ${service} a higher "count" or "concurrency"`,
  };
}
