/** The options of `submit`, which `cron add` has too. */

import { type Command, Option } from 'commander';
import {
  createEnvParser,
  parseCount,
  parseInteger,
  parseNumber,
  parseSecondsOption,
  parseSizeOption,
} from '../../core/arguments.ts';
import { addClusterOptions } from '../../core/options.ts';
import type { CommandDeps } from '../../core/run-command.ts';
import { parseArrayOption, readLines } from '../arrays/arguments.ts';
import { addCheckOptions } from './check-options.ts';
import { addContainerOptions } from './container-options.ts';
import { addFileOptions } from './file-options.ts';
import { addLimitOptions } from './limit-options.ts';
import { collectResources, parseGpus, parsePlacement } from './placement-arguments.ts';
import { addRetryOptions } from './retry-options.ts';
import { addGetOption, addSourceOptions } from './source-options.ts';
import { addHostOptions, addWaitOptions } from './start-options.ts';
import { addStopOptions } from './stop-options.ts';
import { addThrottleOption } from './throttle-option.ts';

/** Adds the options of `submit`, with their listeners. */
export function addSubmitOptions(command: Command, deps: CommandDeps): Command {
  command
    .option('-f, --file <job>', 'submit the tasks of a YAML or JSON job file')
    .option('-d, --detach', 'print the task number and do not wait')
    .option('--pty', 'run in a terminal connected to this one, for bash, python or top')
    .option(
      '--dry-run',
      'only show where the task would run or why it would wait, and list --source',
    )
    .option('-n, --name <name>', 'task name (default: the program or script name)')
    .option('-u, --user <name>', 'Unix account to run as')
    .option('-k, --key <key>', 'idempotency key: submitting it again returns the same task')
    .optionsGroup('Resources and limits:')
    .option('-c, --cpus <number>', 'number of CPUs (default: 1)', parseNumber)
    .option(
      '-m, --mem <size>',
      'memory in MiB, or with a unit: 1.5g (default: that of the role, or else no limit)',
      parseSizeOption,
    )
    .option('--disk <size>', 'disk in MiB, or with a unit', parseSizeOption)
    .option('--gpus <count>', 'number of GPUs, optionally of a type: a100:2', parseGpus)
    .option('--ports <count>', 'number of ports', parseInteger)
    .option('--resource <NAME=AMOUNT>', 'a custom resource, such as licence=1', collectResources);
  addLimitOptions(command);
  addHostOptions(command.optionsGroup('Placement:'))
    .option('--exclusive', 'run alone on an agent')
    .option(
      '--place <how>',
      'pack onto the fullest agents, or spread over the emptiest',
      parsePlacement,
    )
    .option(
      '--nodes <count>',
      'run on this many agents at once, all or nothing (gang scheduling)',
      parseCount,
    )
    .option('--tasks-per-node <count>', 'number of ranks on each agent (default: 1)', parseCount)
    .option(
      '--mpi',
      'connect the ranks as one MPI world (default if the program is linked with MPI)',
    )
    .option('--no-mpi', 'run each rank of an MPI program alone')
    .optionsGroup('Arrays:')
    .option(
      '--array <indices>',
      'run once per index: 1-500, 1,3,5-9, or 1-500%20 for 20 at a time',
      parseArrayOption,
    )
    .option('--each <file>', 'run once per line of a file', readLines)
    .option('--at-once <count>', 'maximum number of array elements that run at once', parseCount)
    .option(
      '--max-fails <count>',
      'kill the other elements when more than this many have failed',
      parseInteger,
    )
    .optionsGroup('Sending a directory:');
  addGetOption(addSourceOptions(command))
    .optionsGroup('Environment and directory:')
    .option(
      '--env <NAME=VALUE>',
      'set an environment variable (repeatable)',
      createEnvParser(deps.platform.env),
    )
    .option(
      '--export <names>',
      'which of your variables to pass: ALL, NONE or names (default: ALL; NONE for another account or an image)',
    )
    .option(
      '--secret <variable>',
      'pass NAME from your environment, NAME=@FILE, or NAME=secret:SECRET from "mesozoo secret"; no znode, listing or log has the value (repeatable)',
      (word: string, before: readonly string[] = []) => [...before, word],
    )
    .option(
      '--cwd <dir>',
      'working directory, used as is on any agent, or within --source (default: the current one)',
    )
    .option('--no-cwd', 'start in an empty directory, on any agent')
    .option('--include <file...>', 'small files to send along with the task');
  addContainerOptions(command.optionsGroup('Containers:'));
  addWaitOptions(command.optionsGroup('Scheduling and retries:'))
    .addOption(
      new Option(
        '--kill-on-exit',
        'kill the task when this command exits, even by kill -9',
      ).conflicts(['detach', 'lease', 'key']),
    )
    .option('--singleton', 'never run at the same time as another task of this name')
    .option('-q, --queue <queue>', 'the role to submit to (default: "default")')
    .option(
      '--priority <number>',
      'higher goes first in its role; above 0 only for managers',
      parseInteger,
    );
  addRetryOptions(addThrottleOption(command))
    .option('--no-requeue', 'count an attempt that is lost, drained or preempted against --retry')
    .option(
      '--unreachable-seconds <time>',
      'run it again when its agent has been unreachable for this long (default: wait; 5m with --retry)',
      parseSecondsOption,
    )
    .option(
      '--revocable',
      'may start on cpus that other tasks leave idle; requeued if it is evicted',
    )
    .option('--no-revocable', 'wait for cpus of its own, even if its role is revocable');
  addStopOptions(command).option(
    '--notify <url>',
    'POST the result to this URL as JSON; the URL is kept secret',
  );
  addFileOptions(command.optionsGroup('Files:'), deps.platform.env);
  addCheckOptions(command.optionsGroup('Health and readiness:'));
  return addClusterOptions(command.optionsGroup('Options:'));
}
