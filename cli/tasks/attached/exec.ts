/**
 * The client side of an exec session: connects the remote command's stdin, stdout and stderr to
 * this process.
 */

import { NULL_PIPE } from '../../../actors/ports/exec.ts';
import { ByteChannel } from '../../../actors/shared/byte-channel.ts';
import {
  type ExecEnd,
  INPUT_CHANNEL,
  OUTPUT_CHANNELS,
  type TerminalSize,
} from '../../../protocol/agents/attachment.ts';
import type { Context, InputSource, Output } from '../../core/context.ts';
import { signalToExitCode } from '../../core/exit-codes.ts';
import { Attachment } from './attachment.ts';
import { withEscape } from './escape.ts';

export interface ExecTarget {
  readonly attemptId: string;
  readonly subject: string;
}

/**
 * Resolves when the command exits. `size` is set if it runs in a terminal. Disconnecting early
 * kills the command.
 */
export async function runExecSession(
  context: Context,
  target: ExecTarget,
  { interactive, size }: { readonly interactive: boolean; readonly size: TerminalSize | undefined },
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
    exited: end,
    lost: () => end({ failure: 'lost contact with the agent, which ends the command' }),
  });
  forwardOutput(attachment, OUTPUT_CHANNELS.stdout, context.json ? context.stderr : context.stdout);
  forwardOutput(attachment, OUTPUT_CHANNELS.stderr, context.stderr);
  if (source !== undefined) forwardInput(attachment, source);
  const listeners = [
    source,
    context.onInterrupt(disconnect),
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
