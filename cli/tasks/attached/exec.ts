/**
 * The client side of an exec session: connects the remote command's stdin, stdout and stderr to
 * this process.
 */

import { NULL_PIPE } from '#actors/ports/exec.ts';
import { ByteChannel } from '#actors/shared/byte-channel.ts';
import {
  type ExecEnd,
  INPUT_CHANNEL,
  OUTPUT_CHANNELS,
  type TerminalSize,
} from '#protocol/agents/attachment.ts';
import { MesozooError } from '#protocol/core/errors.ts';
import type { CallRequest } from '#protocol/nats/calls.ts';
import type { Context, InputSource, Output } from '../../core/context.ts';
import { signalToExitCode } from '../../core/exit-codes.ts';
import { Attachment } from './attachment.ts';
import { withEscape } from './escape.ts';

/** How long to wait for the task to start, so that `exec` can directly follow `submit --detach`. */
const START_TIMEOUT_MS = 5000;
const RETRY_MS = 100;

export interface ExecTarget {
  readonly attemptId: string;
  readonly subject: string;
}

interface ExecSessionOptions {
  readonly interactive: boolean;
  /** Set if the command runs in a terminal. */
  readonly size: TerminalSize | undefined;
  /** The first Ctrl-C or SIGTERM sends SIGINT to the command, instead of disconnecting. */
  readonly forwardsInterrupt?: boolean;
  readonly survivesPartitions?: boolean;
}

/** Resolves when the command exits. Disconnecting early kills the command. */
export async function runExecSession(
  context: Context,
  target: ExecTarget,
  { interactive, size, forwardsInterrupt = false, survivesPartitions }: ExecSessionOptions,
): Promise<ExecEnd> {
  const { promise: ended, resolve: end } = Promise.withResolvers<ExecEnd>();
  const disconnect = (signal = 'SIGINT') => end({ exitCode: signalToExitCode(signal) });
  const terminal = size && context.terminal;
  const openSource = () =>
    terminal
      ? withEscape(terminal.input('raw'), disconnect)
      : (context.piped ?? context.terminal?.input('lines'));
  const source = interactive ? openSource() : undefined;
  const attachment = new Attachment(context.connection, target, {
    input: source !== undefined,
    size,
    survivesPartitions,
    exited: end,
    lost: () => end({ failure: 'lost contact with the agent, which ends the command' }),
  });
  forwardOutput(attachment, OUTPUT_CHANNELS.stdout, context.json ? context.stderr : context.stdout);
  forwardOutput(attachment, OUTPUT_CHANNELS.stderr, context.stderr);
  if (source !== undefined) forwardInput(attachment, source);
  let interrupts = 0;
  const listeners = [
    source,
    context.onInterrupt((signal) =>
      forwardsInterrupt && ++interrupts === 1 ? attachment.interrupt() : disconnect(signal),
    ),
    context.onOutputClosed(() => attachment.close()),
    terminal?.onResize(() => attachment.resize(terminal.size())),
  ];
  return ended.finally(() => {
    attachment.close();
    for (const listener of listeners) listener?.stop();
  });
}

function forwardInput(attachment: Attachment, source: InputSource): void {
  const channel = new ByteChannel({
    channel: INPUT_CHANNEL,
    direction: 'out',
    sendMessage: (message) => attachment.say(message),
    onClose: () => undefined,
  });
  channel.pipe = { ...NULL_PIPE, pause: () => source.pause(), resume: () => source.resume() };
  attachment.setChannel(INPUT_CHANNEL, channel);
  source.start(channel.handlers);
}

function forwardOutput(attachment: Attachment, number: number, output: Output): void {
  const channel = new ByteChannel({
    channel: number,
    direction: 'in',
    sendMessage: (message) => attachment.say(message),
    onClose: () => attachment.dropChannel(number),
  });
  channel.pipe = {
    ...NULL_PIPE,
    get waitingBytes() {
      return output.writableLength ?? 0;
    },
    write: (bytes) => output.write(bytes, channel.handlers.drained),
  };
  attachment.setChannel(number, channel);
  channel.sendAck();
}

/** Requests a streamed exec command. Rejects with MesozooError. */
export async function requestExec(
  { connection }: Context,
  request: CallRequest<'task.exec'> & { stream: true },
): Promise<ExecTarget> {
  const { clock } = connection.ports;
  const untilMs = clock.monotonicMs() + START_TIMEOUT_MS;
  for (;;) {
    try {
      return (await connection.call('task.exec', request)) as ExecTarget;
    } catch (error) {
      const isEarly = error instanceof MesozooError && error.code === 'NOT_RUNNING';
      if (!isEarly || clock.monotonicMs() > untilMs) throw error;
    }
    await new Promise<void>((resolve) => clock.after(RETRY_MS, resolve));
  }
}
