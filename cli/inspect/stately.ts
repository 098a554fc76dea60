/** `mesozoo inspect --stately URL`: sends the events to a receiver of Stately's inspector, until Ctrl-C. */
import { once } from 'node:events';
import { WebSocket } from 'ws';
import type { InspectionTarget } from '#protocol/cluster/inspection-api.ts';
import { MesozooError } from '#protocol/core/errors.ts';
import {
  type CreateSource,
  InspectionListener,
  type SourceHandlers,
} from '#runtime/inspection/listener.ts';
import { Feed } from '#web/server/inspector/feed.ts';
import { StatelyFilter, toStatelyLeases } from '#web/server/inspector/stately.ts';
import { type Context, waitForInterrupt } from '../core/context.ts';
import { signalToExitCode } from '../core/exit-codes.ts';
import { sanitize } from '../format/sanitize.ts';

const OPEN_MS = 5000;

/** Throws UNAVAILABLE if the receiver is unreachable, and CONNECTION_LOST if it disconnects. */
export async function sendToStately(
  context: Context,
  url: string,
  selected: readonly InspectionTarget[],
  createSource?: CreateSource,
): Promise<number> {
  const { ports, cluster } = context.connection;
  const socket = await open(url);
  const feed = new Feed(socket, 'single');
  const filter = new StatelyFilter(selected);
  const handlers: SourceHandlers = {
    onEvent: (event) => {
      if (filter.accepts(event)) feed.add(JSON.stringify(event));
    },
    onErrorChange: (message) => {
      if (message !== undefined) context.report(`mesozoo: ${sanitize(message)}`);
    },
  };
  const listener =
    createSource?.(handlers) ?? new InspectionListener({ ...ports, cluster, ...handlers });
  listener.watch(toStatelyLeases(selected));
  context.report(`Sending the events of "${cluster}" to ${url}. Press Ctrl-C to stop.`);
  const closed = once(socket, 'close').then(() => undefined);
  const signal = await Promise.race([waitForInterrupt(context), closed]);
  listener.end();
  feed.end();
  socket.close();
  if (signal === undefined)
    throw new MesozooError('CONNECTION_LOST', `the receiver at ${url} has closed the connection`);
  return signalToExitCode(signal);
}

async function open(url: string): Promise<WebSocket> {
  try {
    const socket = new WebSocket(url, { handshakeTimeout: OPEN_MS });
    await once(socket, 'open');
    // A later error also closes the socket, which the caller handles.
    socket.on('error', () => undefined);
    return socket;
  } catch (cause) {
    throw new MesozooError(
      'UNAVAILABLE',
      `cannot connect to an inspector receiver at ${url}: ${(cause as Error).message}`,
      { cause },
    );
  }
}
