/** `mesozoo forward TASK PORT`: a port of a task, here. */
import { type Command, InvalidArgumentError } from 'commander';
import { wholeNumber } from '../../core/arguments.ts';
import { type Context, interrupted } from '../../core/context.ts';
import { exitCodes } from '../../core/exit-codes.ts';
import { addClusterOptions } from '../../core/options.ts';
import { type CommandDeps, runWithCluster } from '../../core/run-command.ts';
import { type ForwardedPort, Forwarding } from '../../tasks/attached/forwarding.ts';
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
    .description("bring a task's port to this machine, until the task ends")
    .argument('<task>', 'id, beginning of an id, or name')
    .argument('<port...>', 'the same here and there, or HERE:THERE; 0 here is any', portsValue)
    .option('--address <address>', 'where to listen here', '127.0.0.1')
    .option('--rank <number>', 'of a task on several nodes: which part, from 0', wholeNumber)
    .addHelpText(
      'after',
      `
Examples:
  mesozoo forward notebook 8888          then open http://localhost:8888
  mesozoo forward notebook 9000:8888 6006`,
    );
  addClusterOptions(command).action(
    async (word: string, ports: readonly ForwardedPort[], options: ForwardOptions) =>
      runWithCluster(deps, command, (context) => forwardCommand(context, word, ports, options)),
  );
}

async function forwardCommand(
  context: Context,
  word: string,
  ports: readonly ForwardedPort[],
  { address, rank = 0 }: ForwardOptions,
): Promise<number> {
  const { connection, note } = context;
  const { taskId, name } = await findTask(connection, word);
  const forwarding = new Forwarding(connection, taskId, rank, (text) => note(`mesozoo: ${text}`));
  try {
    for (const port of ports) {
      const local = await forwarding.listen(address, port);
      if (context.json) context.printJson({ taskId, local, remote: port.remote }, 'line');
      else context.print(`${address}:${local} is port ${port.remote} of ${name} ${taskId}\n`);
    }
    const ended = followTask(connection, taskId, { streams: [], untilEnd: true }, {});
    ended.catch(() => undefined); // told by the race, unless it was interrupted
    const task = await Promise.race([ended, interrupted(context), forwarding.refusal]);
    if (task instanceof Error) throw task;
    if (typeof task !== 'string') note(`mesozoo: ${name} ${taskId} has ended`);
    return exitCodes.ok;
  } finally {
    forwarding.close();
  }
}

/** `8888`, `9000:8888`. */
function portsValue(text: string, before: readonly ForwardedPort[] = []): ForwardedPort[] {
  const match = /^(?:(\d{1,5}):)?(\d{1,5})$/.exec(text);
  const remote = Number(match?.[2]);
  const local = Number(match?.[1] ?? remote);
  if (match === null || remote < 1 || remote > PORT_MAX || local > PORT_MAX)
    throw new InvalidArgumentError('Expected a port such as 8888, or 9000:8888.');
  return [...before, { local, remote }];
}
