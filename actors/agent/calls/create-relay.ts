/** Connects the relay of calls to the agent's attempts and to its master. */

import { WORKER_SOCKET } from '../../shared/worker-frames.ts';
import type { AttemptManager } from '../attempts/attempt-manager.ts';
import type { Registration } from '../master/registration.ts';
import type { AgentPorts } from '../model/ports.ts';
import { getTaskAccount } from '../model/task.ts';
import { CallRelay } from './call-relay.ts';

export function createCallRelay(
  { clock, log, processes }: AgentPorts,
  attempts: AttemptManager,
  registration: Registration,
): CallRelay {
  return new CallRelay({
    clock,
    log,
    isLive: (attemptId) => attempts.isLive(attemptId),
    getEnd: (attemptId) => attempts.workerEnds.get(attemptId),
    connect: (sandbox, handlers) => {
      const account = getTaskAccount(attempts.get(sandbox)!.task!);
      return processes.connect(account, { sandbox, name: WORKER_SOCKET }, handlers);
    },
    send: (attemptId, report) =>
      registration.sendToMaster(() => ({ type: 'callReport', attemptId, ...report })),
  });
}
