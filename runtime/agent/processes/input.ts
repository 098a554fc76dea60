/**
 * The standard input of a command, as one that writes it sees it: named pipes that its wrapper has made in the run's
 * directory (stream.sh, terminal.sh). The wrapper's side keeps `input` open until `input-end` is opened, so that a command never
 * takes the death of an agent for the end of its input.
 */
import { closeSync, constants, existsSync, openSync, writeFileSync } from 'node:fs';
import { connect, Socket } from 'node:net';
import { join } from 'node:path';
import type { Pipe, PipeHandlers } from '../../../actors/ports/processes.ts';
import { pipeOver } from '../../net/pipe.ts';
import { readEnd } from './sandbox/runs.ts';

const { O_RDWR, O_WRONLY, O_NONBLOCK } = constants;
const AGAIN_MS = 10;

/** Undefined where the command has none, or where another process has written an unknown part of it. */
export function openInput(run: string, handlers: PipeHandlers): Pipe | undefined {
  const path = join(run, 'input');
  if (!existsSync(path)) return undefined;
  // Only a terminal has no such end: there any number of writers may come and go.
  if (!existsSync(join(run, 'input-end')))
    return pipeOver(writingSocket(openSync(path, O_RDWR | O_NONBLOCK)), handlers);
  if (!claim(run, 'input-begun')) {
    if (!existsSync(join(run, 'input-ended'))) return undefined;
    letEnd(run);
    return closedPipe(handlers);
  }
  let descriptor: number;
  try {
    descriptor = openSync(path, O_WRONLY | O_NONBLOCK);
  } catch (error) {
    if ((error as NodeJS.ErrnoException).code !== 'ENXIO') throw error;
    return closedPipe(handlers); // nobody reads any more
  }
  const socket = writingSocket(descriptor);
  // Everything has been taken by the kernel, and our end is closed.
  socket.on('close', () => {
    if (socket.writableFinished && claim(run, 'input-ended')) letEnd(run);
  });
  return pipeOver(socket, handlers);
}

export function connectTo(port: number, handlers: PipeHandlers): Pipe {
  const socket = connect({ port, host: 'localhost', noDelay: true, allowHalfOpen: true });
  return pipeOver(socket, handlers);
}

function writingSocket(fd: number): Socket {
  return new Socket({ fd, readable: false, writable: true });
}

/** False where it was there already. */
function claim(run: string, name: string): boolean {
  try {
    writeFileSync(join(run, name), '', { flag: 'wx' });
    return true;
  } catch (error) {
    // Without the directory there is nobody left to be told anything.
    if (['EEXIST', 'ENOENT'].includes((error as NodeJS.ErrnoException).code ?? '')) return false;
    throw error;
  }
}

/** Who holds the input open may be on its way to this pipe still. */
function letEnd(run: string): void {
  if (readEnd(run) !== undefined) return;
  try {
    closeSync(openSync(join(run, 'input-end'), O_WRONLY | O_NONBLOCK));
  } catch (error) {
    const { code } = error as NodeJS.ErrnoException;
    if (code === 'ENXIO') setTimeout(letEnd, AGAIN_MS, run).unref();
    else if (code !== 'ENOENT') throw error;
  }
}

function closedPipe(handlers: PipeHandlers): Pipe {
  const nothing = () => undefined;
  setImmediate(() => handlers.closed());
  return {
    waitingBytes: 0,
    write: nothing,
    end: nothing,
    destroy: nothing,
    pause: nothing,
    resume: nothing,
  };
}
