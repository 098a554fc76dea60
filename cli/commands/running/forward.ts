/** `mesozoo forward TASK PORT`: forwards local ports to a task. */

import { type Command, InvalidArgumentError } from 'commander';
import { formatTaskLabel } from '#protocol/tasks/text/task-label.ts';
import { parseInteger } from '../../core/arguments.ts';
import { type Context, waitForInterrupt } from '../../core/context.ts';
import { exitCodes } from '../../core/exit-codes.ts';
import { type CommandDeps, setAction } from '../../core/run-command.ts';
import { type ForwardedPort, PortForwarder } from '../../tasks/attached/forwarding.ts';
import { findTask } from '../../tasks/lookup.ts';
import { followTask } from '../../tasks/stream.ts';

interface ForwardOptions {
  readonly address: string;
  readonly rank?: number;
}

const PORT_MAX = 65_535;

export function addForward(program: Command, deps: CommandDeps): void {
  const command = program
    .command('forward')
    .description('forward local ports to a task until it ends')
    .argument('<task>', 'task number, name or id')
    .argument('<port...>', 'PORT or LOCAL:REMOTE; a local port of 0 picks a free one', collectPorts)
    .option('--address <address>', 'local address to listen on', '127.0.0.1')
    .option('--rank <number>', 'rank of a multi-node task, from 0', parseInteger)
    .addHelpText(
      'after',
      `
Examples:
  mesozoo forward notebook 8888          then open http://localhost:8888
  mesozoo forward notebook 9000:8888 6006`,
    );
  setAction(deps, command, runForward);
}

async function runForward(
  context: Context,
  word: string,
  ports: readonly ForwardedPort[],
  { address, rank = 0 }: ForwardOptions,
): Promise<number> {
  const { connection, report } = context;
  const target = await findTask(connection, word);
  const { taskId } = target;
  const forwarder = new PortForwarder(connection, taskId, rank, (text) =>
    report(`mesozoo: ${text}`),
  );
  try {
    for (const port of ports) {
      const local = await forwarder.listen(address, port);
      if (context.json) context.printJson({ taskId, local, remote: port.remote }, 'line');
      else
        context.print(
          `${address}:${local} is port ${port.remote} of task ${formatTaskLabel(target)}\n`,
        );
    }
    const ended = followTask(connection, taskId, { streams: [], untilEnd: true }, {});
    ended.catch(() => undefined); // reported through the race below, unless the user has interrupted
    const interrupted = waitForInterrupt(context);
    const task = await Promise.race([ended, interrupted, forwarder.denied]);
    if (task instanceof Error) throw task;
    if (typeof task === 'string') return exitCodes.ok;
    report(`mesozoo: task ${formatTaskLabel(target)} has ended`);
    // Its last bytes may still be on their way.
    await Promise.race([forwarder.drain(), interrupted]);
    return exitCodes.ok;
  } finally {
    forwarder.close();
  }
}

/** Collects `8888` or `9000:8888`. */
function collectPorts(text: string, previous: readonly ForwardedPort[] = []): ForwardedPort[] {
  const match = /^(?:(\d{1,5}):)?(\d{1,5})$/.exec(text);
  const remote = Number(match?.[2]);
  const local = Number(match?.[1] ?? remote);
  if (match === null || remote < 1 || remote > PORT_MAX || local > PORT_MAX)
    throw new InvalidArgumentError('Expected a port such as 8888, or 9000:8888.');
  return [...previous, { local, remote }];
}
