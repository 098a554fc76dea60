import { pluralize } from '#protocol/core/format.ts';
import type { ExplainReply } from '#protocol/tasks/task-views.ts';
import type { ThrottleState } from '../lifecycle/throttles.ts';
import type { Task } from '../model/task.ts';

/** A key may be part of an input, so only those who may read the task see it. */
export function explainThrottle(
  { request }: Task,
  { running, admitted, waiting, limit }: ThrottleState,
  mayRead: boolean,
): Pick<ExplainReply, 'summary' | 'waitingFor'> {
  const { key, atOnce, perSecond } = request.throttle!;
  const name = `the throttle${mayRead ? ` ${JSON.stringify(key)}` : ''}`;
  const queued = admitted === 0 ? '' : `, and ${admitted} wait for resources or a worker`;
  const causes = {
    atOnce: `allows ${atOnce} at once; ${running} run${queued}`,
    perSecond: `allows ${perSecond} a second${queued}`,
    none: 'holds back an earlier task',
  };
  const others = waiting > 1 ? `, with ${pluralize(waiting - 1, 'other task')}` : '';
  return {
    summary: `it waits${others}${others && ','} because ${name} ${causes[limit ?? 'none']}`,
    waitingFor: 'throttle',
  };
}
