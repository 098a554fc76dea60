/** The client's end of a command inside a task: its three streams are ours until it has ended. */

import { IDLE_PIPE } from '../../../actors/ports/inside.ts';
import { ByteChannel } from '../../../actors/shared/byte-channel.ts';
import {
  type ExecEnd,
  INPUT_CHANNEL,
  OUTPUT_CHANNELS,
  type TerminalSize,
} from '../../../protocol/agents/attachment.ts';
import type { Context, InputSource, Output } from '../../core/context.ts';
import { exitCodeOfSignal } from '../../core/exit-codes.ts';
import { Attachment } from './attachment.ts';
import { withEscape } from './escape.ts';

export interface ExecPlace {
  readonly attemptId: string;
  readonly subject: string;
}

/** `size`: of the terminal that the command runs in. Whoever leaves early has it killed. */
export async function stayWithExec(
  context: Context,
  place: ExecPlace,
  { interactive, size }: { readonly interactive: boolean; readonly size: TerminalSize | undefined },
): Promise<ExecEnd> {
  const { promise: ended, resolve: end } = Promise.withResolvers<ExecEnd>();
  const leave = (signal = 'SIGINT') => end({ exitCode: exitCodeOfSignal(signal) });
  const terminal = size && context.terminal;
  const sourceOf = () =>
    terminal
      ? withEscape(terminal.input('raw'), leave)
      : (context.piped ?? context.terminal?.input('lines'));
  const source = interactive ? sourceOf() : undefined;
  const attachment = new Attachment(context.connection, place, {
    input: source !== undefined,
    size,
    exited: end,
    lost: () => end({ failure: 'its agent is not heard any more, which ends the command' }),
  });
  receive(attachment, OUTPUT_CHANNELS.stdout, context.json ? context.stderr : context.stdout);
  receive(attachment, OUTPUT_CHANNELS.stderr, context.stderr);
  if (source !== undefined) send(attachment, source);
  const listeners = [
    source,
    context.onInterrupt(leave),
    context.onReaderGone(() => attachment.close()),
    terminal?.onResize(() => attachment.resize(terminal.size())),
  ];
  return ended.finally(() => {
    attachment.close();
    for (const listener of listeners) listener?.stop();
  });
}

function send(attachment: Attachment, source: InputSource): void {
  const channel = new ByteChannel({
    channel: INPUT_CHANNEL,
    direction: 'out',
    say: (message) => attachment.say(message),
    over: () => undefined,
  });
  channel.pipe = { ...IDLE_PIPE, pause: () => source.pause(), resume: () => source.resume() };
  attachment.setChannel(INPUT_CHANNEL, channel);
  source.start(channel.handlers);
}

function receive(attachment: Attachment, number: number, output: Output): void {
  const channel = new ByteChannel({
    channel: number,
    direction: 'in',
    say: (message) => attachment.say(message),
    over: () => attachment.dropChannel(number),
  });
  channel.pipe = {
    ...IDLE_PIPE,
    get waitingBytes() {
      return output.writableLength ?? 0;
    },
    write: (bytes) => output.write(bytes, channel.handlers.drained),
  };
  attachment.setChannel(number, channel);
  channel.tell();
}
