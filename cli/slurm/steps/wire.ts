/**
 * The protocol between srun and the step server on another node, with one connection per task. The
 * server sends its token first, then srun sends its own, because any user of that host could
 * connect to the port or listen on it. JSON lines follow.
 */
import { timingSafeEqual } from 'node:crypto';
import { constants } from 'node:os';
import { createInterface } from 'node:readline';
import type { Duplex } from 'node:stream';
import {
  anyNumber,
  anyText,
  list,
  nullish,
  oneOf,
  optional,
  parseChecked,
  record,
  table,
  union,
} from '#protocol/core/checks.ts';
import type { Stream } from '../../tasks/stream-options.ts';
import { isPmixMessage, type PmixMessage } from '../pmix/messages.ts';
import type { Environment } from './current-job.ts';
import type { TaskEnd, TaskSpec } from './local-task.ts';

const HANDSHAKE_MS = 30_000;

export type Message =
  | { readonly type: 'start'; readonly spec: TaskSpec }
  /**
   * No data means end of input. The next input waits for `acknowledged`, so that a signal is never queued
   * behind unread input.
   */
  | { readonly type: 'input'; readonly dataBase64?: string }
  | { readonly type: 'signal'; readonly signal: NodeJS.Signals }
  /** Bytes from or for the task's PMI_FD, in latin1. */
  | { readonly type: 'pmi'; readonly text: string }
  | { readonly type: 'pmix'; readonly message: PmixMessage }
  /** Instead of `start`: asks whether a task with these variables would find libpmix. */
  | { readonly type: 'probe'; readonly env: Environment }
  | { readonly type: 'probed'; readonly error?: string | undefined }
  | { readonly type: 'acknowledged' }
  | { readonly type: 'output'; readonly stream: Stream; readonly dataBase64: string }
  | { readonly type: 'ended'; readonly end: TaskEnd };

const isMessage = union<Message>('type', {
  start: {
    spec: record({
      argv: list(anyText),
      env: table(anyText),
      limits: list(anyText),
      gpus: optional(list(nullish(anyNumber))),
    }),
  },
  input: { dataBase64: optional(anyText) },
  signal: { signal: oneOf(Object.keys(constants.signals)) },
  pmi: { text: anyText },
  pmix: { message: isPmixMessage },
  probe: { env: table(anyText) },
  probed: { error: optional(anyText) },
  acknowledged: {},
  output: { stream: oneOf(['stdout', 'stderr']), dataBase64: anyText },
  ended: { end: record({ status: anyNumber, usage: optional(table(anyNumber)) }) },
});

/** Resolves when the message has been written, or the write has failed. */
export function sendMessage(socket: Duplex, message: Message): Promise<unknown> {
  return new Promise((resolve) => socket.write(`${JSON.stringify(message)}\n`, resolve));
}

/** Closes the socket at an invalid line, such as the last one of a broken connection. */
export function onMessage(socket: Duplex, handler: (message: Message) => void): void {
  createInterface({ input: socket })
    .on('error', () => socket.destroy())
    .on('line', (line) => {
      const message = parseChecked(line, isMessage);
      if (message === undefined) socket.destroy();
      else handler(message);
    });
}

/** Resolves with whether the peer sends this token first. If not, closes the socket. */
export function verifyToken(
  socket: Duplex,
  token: string,
  timeoutMs = HANDSHAKE_MS,
): Promise<boolean> {
  return new Promise((resolve) => {
    const timer = setTimeout(() => socket.destroy(), timeoutMs).unref();
    const read = () => {
      const received = socket.read(token.length) as Buffer | null;
      if (received === null) return;
      socket.off('readable', read);
      clearTimeout(timer);
      if (received.length === token.length && timingSafeEqual(received, Buffer.from(token)))
        resolve(true);
      else socket.destroy();
    };
    socket
      .on('readable', read)
      .on('error', () => socket.destroy())
      .on('close', () => resolve(false));
  });
}
