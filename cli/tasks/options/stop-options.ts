/** The options of `submit` that say when a task is stopped, and how much time it has to save. */
import type { Command } from 'commander';
import { taskSignals } from '#protocol/tasks/spec/signals.ts';
import type { SubmitInput } from '#protocol/tasks/task-request.ts';
import { parseSecondsOption, requireValue } from '../../core/arguments.ts';

export interface StopOptions {
  readonly timeout?: number;
  readonly grace?: number;
  readonly warning?: SubmitInput['timeoutWarning'];
}

export function addStopOptions(command: Command): Command {
  return command
    .option('--timeout <time>', 'time limit per attempt: 30, 90s, 5m, 1h', parseSecondsOption)
    .option('--grace <time>', 'time between SIGTERM and SIGKILL (default: 3s)', parseSecondsOption)
    .option(
      '--warning <SIGNAL@TIME>',
      'send a signal this long before the time limit, a preemption or a drain: USR1@2m',
      parseWarning,
    );
}

function parseWarning(text: string): StopOptions['warning'] {
  const [, name = '', time = ''] = /^(?:SIG)?(\w+)@(.+)$/i.exec(text) ?? [];
  const signal = taskSignals.find((known) => known === `SIG${name.toUpperCase()}`);
  return {
    signal: requireValue(signal, 'Expected a signal and a time, such as USR1@2m.'),
    beforeSeconds: parseSecondsOption(time),
  };
}
