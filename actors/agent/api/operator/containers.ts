/** The calls that launch, await, signal and remove containers; each has an older name with NESTED in it. */

import { emptyResponse, textResponse } from '#actors/shared/http/responses.ts';
import { MesozooError } from '#protocol/core/errors.ts';
import type { Mesos } from '#protocol/mesos/messages.ts';
import { getSignalName, toWaitStatus } from '#protocol/mesos/wait-status.ts';
import { taskSignals } from '#protocol/tasks/spec/signals.ts';
import type { Console } from '../../exec/console.ts';
import { formatContainerId, type NestedCommand } from '../../exec/console-registry.ts';
import { findAttachable, notFound, parseTerminalSize } from './attaching.ts';
import { type CallHandlers, type Exchange, respond } from './exchange.ts';
import { streamOutput } from './output.ts';

const SIGKILL = 9;
const DEFAULT_TERMINAL = { columns: 80, rows: 24 };

type Launch = Mesos<'agent.Call.LaunchContainer'>;
type Named = Mesos<'agent.Call.WaitContainer'>;

export const containerCalls: CallHandlers = {
  LAUNCH_CONTAINER: (exchange, call) => launch(exchange, call.launch_container!),
  LAUNCH_NESTED_CONTAINER: (exchange, call) => launch(exchange, call.launch_nested_container!),
  LAUNCH_NESTED_CONTAINER_SESSION: (exchange, call) => {
    if (exchange.context.slots.isFull(exchange.context.caller, exchange.reply)) return;
    const requested = call.launch_nested_container_session!;
    const console = start(exchange, requested, true);
    if (console)
      streamOutput(exchange, requested.container_id, console, () => console.signal('SIGKILL'));
  },
  ATTACH_CONTAINER_OUTPUT: (exchange, call) => {
    const { context, reply } = exchange;
    const { container_id } = call.attach_container_output!;
    const found = findAttachable(context, container_id);
    if ('status' in found) reply(found);
    else if (!context.slots.isFull(context.caller, reply))
      streamOutput(exchange, container_id, found);
  },
  WAIT_CONTAINER: (exchange, call) => wait(exchange, call.wait_container!, 'WAIT_CONTAINER'),
  WAIT_NESTED_CONTAINER: (exchange, call) =>
    wait(exchange, call.wait_nested_container!, 'WAIT_NESTED_CONTAINER'),
  KILL_CONTAINER: (exchange, call) => kill(exchange, call.kill_container!),
  KILL_NESTED_CONTAINER: (exchange, call) => kill(exchange, call.kill_nested_container!),
  REMOVE_CONTAINER: (exchange, call) => remove(exchange, call.remove_container!),
  REMOVE_NESTED_CONTAINER: (exchange, call) => remove(exchange, call.remove_nested_container!),
};

function launch(exchange: Exchange, requested: Launch): void {
  if (start(exchange, requested, false)) exchange.reply(emptyResponse(200));
}

/** Returns undefined after replying that the container is already running. */
function start(
  { context: { consoles, audit }, reply }: Exchange,
  requested: Launch,
  isSession: boolean,
): Console | undefined {
  const { parent, value } = requested.container_id;
  if (parent === undefined)
    throw new MesozooError(
      'UNIMPLEMENTED',
      "Standalone containers are not supported: launch a task, or name one's container as 'parent'",
    );
  const command = buildCommand(requested, isSession);
  if (isRunning(consoles.find(requested.container_id))) {
    reply(emptyResponse(202));
    return undefined;
  }
  const console = consoles.launch({ parent, value }, command);
  if (console === undefined)
    throw new MesozooError(
      'BAD_REQUEST',
      `Parent container ${formatContainerId(parent)} does not exist`,
    );
  audit('LAUNCH_CONTAINER', parent);
  return console;
}

/**
 * Rejects unsupported fields, so that a client never relies on an image or limit that is not
 * applied.
 */
function buildCommand(
  { command, container = { type: 'MESOS' }, resources, limits }: Launch,
  isSession: boolean,
): NestedCommand {
  if (!command?.value)
    throw new MesozooError('BAD_REQUEST', "Expecting 'command.value' to be present");
  const { value, shell = true, arguments: argv = [], environment, user, uris } = command;
  const { type, tty_info, mesos, ...rest } = container;
  const unsupported = Object.entries({ ...rest, ...mesos, resources, limits, uris }).find(
    ([, given]) => given !== undefined,
  );
  if (unsupported !== undefined)
    throw new MesozooError(
      'BAD_REQUEST',
      `A nested container has the files, network and limits of its task: leave '${unsupported[0]}' out`,
    );
  return {
    argv: shell ? ['/bin/sh', '-c', value] : [value, ...argv.slice(1)],
    env: Object.fromEntries(environment?.variables?.map((each) => [each.name, each.value!]) ?? []),
    // The size may be missing or invalid: Mesos' command line starts with 0 by 0.
    terminal: tty_info && (parseTerminalSize(tty_info) ?? DEFAULT_TERMINAL),
    user: user || undefined,
    isSession,
  };
}

function wait(
  exchange: Exchange,
  { container_id }: Named,
  type: 'WAIT_CONTAINER' | 'WAIT_NESTED_CONTAINER',
): void {
  const { context, request, reply } = exchange;
  const waiting = context.consoles.find(container_id)?.whenEnded((end) => {
    const { state, reason, message } = end;
    // An ordinary exit reports only its status.
    const cause =
      reason?.startsWith('REASON_CONTAINER_') || state === undefined
        ? { state, reason, message }
        : {};
    respond(exchange, { type, [type.toLowerCase()]: { exit_status: toWaitStatus(end), ...cause } });
  });
  if (waiting === undefined) reply(notFound(container_id));
  else request.whenGone?.(waiting.cancel);
}

function kill(
  { context, reply }: Exchange,
  { container_id, signal: number = SIGKILL }: Mesos<'agent.Call.KillContainer'>,
): void {
  const console = context.consoles.find(container_id);
  const signal = taskSignals.find((name) => name === getSignalName(number));
  if (!isRunning(console))
    reply(
      textResponse(
        404,
        `Container '${formatContainerId(container_id)}' cannot be found (or is already killed)`,
      ),
    );
  else if (signal === undefined)
    reply(textResponse(400, `Signal ${number} is none of ${taskSignals.join(', ')}`));
  else {
    context.ports.log.info('signalling container', {
      container: formatContainerId(container_id),
      signal,
    });
    console.signal(signal);
    context.audit('KILL_CONTAINER', container_id);
    reply(emptyResponse(200));
  }
}

function remove({ context: { consoles }, reply }: Exchange, { container_id }: Named): void {
  if (isRunning(consoles.find(container_id)))
    reply(textResponse(500, 'Nested container has not terminated yet'));
  else consoles.remove(container_id, () => reply(emptyResponse(200)));
}

function isRunning(console: Console | undefined): console is Console {
  return console !== undefined && console.end === undefined;
}
