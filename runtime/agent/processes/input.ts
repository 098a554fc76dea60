/**
 * The writing side of a command's standard input: named pipes that its wrapper created in the run
 * directory (stream.sh, terminal.sh). The wrapper keeps `input` open until `input-end` is opened,
 * so that a command never mistakes an agent crash for the end of its input.
 */
import { closeSync, constants, existsSync, openSync, writeFileSync } from 'node:fs';
import { connect, Socket } from 'node:net';
import { join } from 'node:path';
import type { Pipe, PipeHandlers } from '#actors/ports/processes.ts';
import { wrapSocketAsPipe } from '../../net/pipe.ts';
import { readEnd } from '../sandbox/runs.ts';

const { O_RDWR, O_WRONLY, O_NONBLOCK } = constants;
const RETRY_MS = 10;

/**
 * Returns undefined if the command has no input, or if another agent process has already written an
 * unknown part of it.
 */
export function openInput(run: string, handlers: PipeHandlers): Pipe | undefined {
  const path = join(run, 'input');
  if (!existsSync(path)) return undefined;
  // Only a terminal has no `input-end`; it accepts any number of successive writers.
  if (!existsSync(join(run, 'input-end')))
    return wrapSocketAsPipe(createWriteSocket(openSync(path, O_RDWR | O_NONBLOCK)), handlers);
  if (!claim(run, 'input-begun')) {
    if (!existsSync(join(run, 'input-ended'))) return undefined;
    signalEndOfInput(run);
    return createClosedPipe(handlers);
  }
  let descriptor: number;
  try {
    descriptor = openSync(path, O_WRONLY | O_NONBLOCK);
  } catch (error) {
    if ((error as NodeJS.ErrnoException).code !== 'ENXIO') throw error;
    return createClosedPipe(handlers); // the reader is gone
  }
  const socket = createWriteSocket(descriptor);
  // Signal the end of input once the kernel has accepted all data and this side is closed.
  socket.on('close', () => {
    if (socket.writableFinished && claim(run, 'input-ended')) signalEndOfInput(run);
  });
  return wrapSocketAsPipe(socket, handlers);
}

export function connectTo(port: number, handlers: PipeHandlers): Pipe {
  const socket = connect({ port, host: 'localhost', noDelay: true, allowHalfOpen: true });
  return wrapSocketAsPipe(socket, handlers);
}

function createWriteSocket(fd: number): Socket {
  return new Socket({ fd, readable: false, writable: true });
}

/** Creates a marker file exclusively. Returns false if it already exists. */
function claim(run: string, name: string): boolean {
  try {
    writeFileSync(join(run, name), '', { flag: 'wx' });
    return true;
  } catch (error) {
    // If the run directory is gone, so is the command.
    if (['EEXIST', 'ENOENT'].includes((error as NodeJS.ErrnoException).code ?? '')) return false;
    throw error;
  }
}

/** Opens `input-end`, retrying until the shell that holds the input open is reading from it. */
function signalEndOfInput(run: string): void {
  if (readEnd(run) !== undefined) return;
  try {
    closeSync(openSync(join(run, 'input-end'), O_WRONLY | O_NONBLOCK));
  } catch (error) {
    const { code } = error as NodeJS.ErrnoException;
    if (code === 'ENXIO') setTimeout(signalEndOfInput, RETRY_MS, run).unref();
    else if (code !== 'ENOENT') throw error;
  }
}

function createClosedPipe(handlers: PipeHandlers): Pipe {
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
