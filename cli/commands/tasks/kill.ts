/** `mesozoo kill`, `hold` and `release`. */
import type { Command } from 'commander';
import { parseSecondsOption } from '../../core/arguments.ts';
import type { CommandDeps } from '../../core/run-command.ts';
import { addTaskAction } from '../../tasks/actions.ts';

export function addKill(program: Command, deps: CommandDeps): void {
  addTaskAction(program, deps, {
    name: 'kill',
    description: 'kill tasks: SIGTERM to all their processes, then SIGKILL',
    fields: ({ grace }: { readonly grace?: number }) =>
      grace === undefined ? {} : { graceSeconds: grace },
  })
    .option(
      '--grace <time>',
      "time between SIGTERM and SIGKILL (default: the task's setting, usually 3s)",
      parseSecondsOption,
    )
    .addHelpText(
      'after',
      `
Examples:
  mesozoo kill report
  mesozoo kill --grace 0 12 15
  mesozoo kill 'sweep_[51-100]'
  mesozoo kill --queue night --state queued 'sim-*'`,
    );
}

export function addHold(program: Command, deps: CommandDeps): void {
  addTaskAction(program, deps, {
    name: 'hold',
    description: 'keep waiting tasks from starting',
  }).addHelpText('after', '\nExamples:\n  mesozoo hold report\n  mesozoo hold --queue night --all');
}

export function addRelease(program: Command, deps: CommandDeps): void {
  addTaskAction(program, deps, {
    name: 'release',
    description: 'allow held tasks to start',
  }).addHelpText(
    'after',
    '\nExamples:\n  mesozoo release report\n  mesozoo release --cause restore\n  mesozoo release --all',
  );
}
