/** xargs and GNU parallel, which run commands concurrently on one host and persist nothing. */
import { availableParallelism } from 'node:os';
import { join } from 'node:path';
import { unpack } from '#tests/prerequisites/debian.ts';
import type { StartContender } from './contender.ts';
import { runProgram } from './run-command.ts';

const pipeSequenceTo = (tasks: number, ...argv: string[]) => [
  'sh',
  '-c',
  `seq ${tasks} | "$0" "$@"`,
  ...argv,
];

export const startXargs: StartContender = async () => ({
  array: (tasks) =>
    runProgram(pipeSequenceTo(tasks, 'xargs', '-n1', `-P${availableParallelism()}`, 'true')),
});

export const startParallel: StartContender = async (directory) => {
  await unpack(directory, 'parallel');
  const array = (tasks: number) =>
    runProgram(pipeSequenceTo(tasks, join(directory, 'usr/bin/parallel'), 'true'), {
      PARALLEL_HOME: directory,
    });
  return { array, one: () => array(1) };
};
