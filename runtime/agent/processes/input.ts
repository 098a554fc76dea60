/**
 * The writing side of a command's standard input: named pipes that its wrapper created in the run
 * directory (stream.sh, terminal.sh). The wrapper keeps `input` open until `input-end` is opened,
 * so that a command never mistakes an agent crash for the end of its input.
 */
import { closeSync, constants, existsSync, openSync, writeFileSync } from 'node:fs';
import { Socket } from 'node:net';
import { join } from 'node:path';
import { NULL_PIPE } from '#actors/ports/exec.ts';
import type { InputPipe, Pipe, PipeHandlers } from '#actors/ports/processes.ts';
import { tryReadText } from '../../basics/try-read.ts';
import { wrapSocketAsPipe } from '../../net/pipe.ts';
import { readEnd } from '../sandbox/runs.ts';
import { InputWriter } from './input-writer.ts';

const { O_RDWR, O_WRONLY, O_NONBLOCK } = constants;
const RETRY_MS = 10;

/**
 * Returns undefined if the command has no input, or if another agent process has already written an
 * unknown part of it.
 */
export function openInput(run: string, handlers: PipeHandlers): InputPipe | undefined {
  const path = join(run, 'input');
  if (!existsSync(path)) return undefined;
  // Only a terminal has no `input-end`; it accepts any number of successive writers.
  if (!existsSync(join(run, 'input-end')))
    return wrapSocketAsPipe(createWriteSocket(openSync(path, O_RDWR | O_NONBLOCK)), handlers);
  if (existsSync(join(run, 'input-ended'))) {
    signalEndOfInput(run);
    return createClosedPipe(handlers);
  }
  const record = join(run, 'input-begun');
  const earlierBytes = claim(run, 'input-begun')
    ? undefined
    : Number.parseInt(tryReadText(record) ?? '', 10);
  if (Number.isNaN(earlierBytes)) return undefined;
  let descriptor: number;
  try {
    descriptor = openSync(path, O_WRONLY | O_NONBLOCK);
  } catch (error) {
    if ((error as NodeJS.ErrnoException).code !== 'ENXIO') throw error;
    return createClosedPipe(handlers); // the reader is gone
  }
  const onWritten = () => claim(run, 'input-ended') && signalEndOfInput(run);
  return new InputWriter({ descriptor, record, earlierBytes, handlers, onWritten });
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
  setImmediate(() => handlers.closed());
  return NULL_PIPE;
}
