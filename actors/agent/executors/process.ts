/** Runs an attempt as a process in a session of its own; its sandbox has the attempt's id as its name. */

import { insideOf } from '../../ports/inside.ts';
import {
  NOT_EXECUTED,
  type ProcessEnd,
  type Processes,
  type ProcessIdentity,
} from '../../ports/processes.ts';
import type { Seal } from '../../shared/auth/seal.ts';
import { linking, redirections, takingInputs, withPrelude } from '../launch/prelude.ts';
import { processOf } from '../launch/task-process.ts';
import { addressOf, containerStatusOf, seeing } from './container.ts';
import type { LastingExecutor } from './contract.ts';

export function processExecutor(
  processes: Processes,
  hostname: string,
  seal: Seal,
  ownAccount = 'nobody',
): LastingExecutor<ProcessIdentity> {
  return {
    instant: false,
    launch: (task, started, inputs) => {
      const { output = {}, user = ownAccount } = task.info.command!;
      const spec = seeing(processOf(task, hostname, seal), inputs, task.volumes);
      const lines = redirections(output, user);
      if (task.volumes !== undefined && spec.container === undefined)
        lines.unshift(...linking(task.volumes));
      if (task.program !== undefined) lines.push('export MESOS_DIRECTORY="$MESOS_SANDBOX"');
      if (inputs !== undefined) lines.unshift(...takingInputs(inputs, spec));
      processes.launch(withPrelude(spec, lines), started);
    },
    runInside: (task, _, inside, handlers) =>
      processes.runInside(insideOf(processOf(task, hostname, seal), inside), handlers),
    abandon: (attemptId) => processes.abandon?.(attemptId),
    addressOf,
    pidOf: ({ pid }) => pid,
    containerStatusOf,
    find: (attemptId) => processes.find(attemptId),
    watch: (attemptId, identity, ended) =>
      processes.watch(attemptId, identity, (end) => ended(withCause(processes, attemptId, end))),
    signal: (identity, signal, to) => processes.signal(identity, signal, to),
    isPeerOf: (identity, connection) => processes.isPeerOf?.(identity, connection) === true,
    weigh: (identity, cpus) => processes.weigh?.(identity, cpus),
    resize: (identity, size) => processes.resize(identity, size),
    usage: (identity) => processes.usage(identity),
  };
}

/** A program that did run may end with 126 or 127 too. */
function withCause(processes: Processes, sandbox: string, end: ProcessEnd): ProcessEnd {
  if (end.kind !== 'exited' || (end.exitCode !== 126 && end.exitCode !== 127)) return end;
  const said = processes.readOutput(sandbox, 'stderr', 0, NOT_EXECUTED.length)?.bytes;
  return new TextDecoder().decode(said) === NOT_EXECUTED ? { ...end, notExecuted: true } : end;
}
