/** `mesozoo kill`, `hold` and `release`: tasks by id or name, or all that a filter names. */
import type { Command } from 'commander';
import { seconds } from '../../core/arguments.ts';
import type { CommandDeps } from '../../core/run-command.ts';
import { addDeed } from '../../tasks/deeds.ts';

export function addKill(program: Command, deps: CommandDeps): void {
  addDeed(program, deps, {
    name: 'kill',
    description: 'end tasks: SIGTERM to all their processes, then SIGKILL',
    fields: ({ grace }: { readonly grace?: number }) =>
      grace === undefined ? {} : { graceSeconds: grace },
  })
    .option('--grace <time>', 'between SIGTERM and SIGKILL (as the task asked for, 3s)', seconds)
    .addHelpText(
      'after',
      `
Examples:
  mesozoo kill report
  mesozoo kill --grace 0 key-4f1c key-9ab0
  mesozoo kill 'sweep-4f1c09_[51-100]'
  mesozoo kill --queue night --state queued 'sim-*'`,
    );
}

export function addHold(program: Command, deps: CommandDeps): void {
  addDeed(program, deps, {
    name: 'hold',
    description: 'tasks that wait do not start until they are released',
  }).addHelpText('after', '\nExamples:\n  mesozoo hold report\n  mesozoo hold --queue night --all');
}

export function addRelease(program: Command, deps: CommandDeps): void {
  addDeed(program, deps, { name: 'release', description: 'held tasks may start' }).addHelpText(
    'after',
    '\nExamples:\n  mesozoo release report\n  mesozoo release --all',
  );
}
