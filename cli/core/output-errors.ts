/** Ends the process in an orderly way when stdout or stderr cannot be written. */
import { writeFileSync } from 'node:fs';
import { Socket } from 'node:net';
import type { Writable } from 'node:stream';
import { getSystemErrorMessage } from 'node:util';
import { exitCodes } from './exit-codes.ts';

/**
 * A closed pipe, as in `mesozoo ps | head`, keeps the command's exit code. Any other error, such as
 * a full disk, is reported under the name `program` and exits with 1. Both call `beforeExit` first.
 */
export function exitOnOutputError(program: string, beforeExit: () => void): void {
  let hasFailed = false;
  for (const stream of [process.stdout, process.stderr]) {
    if (!(stream instanceof Socket)) detectShortWrites(stream);
    stream.on('error', ({ code, errno, message }: NodeJS.ErrnoException) => {
      if (hasFailed) return;
      if (code !== 'EPIPE') {
        hasFailed = true;
        // The command may set its own exit code, or exit, before the callback below runs.
        process.on('exit', () => {
          process.exitCode = exitCodes.failed;
        });
        const cause = errno === undefined ? message : getSystemErrorMessage(errno);
        if (stream === process.stdout)
          process.stderr.write(`${program}: standard output: ${cause}\n`);
      }
      beforeExit();
      // Let requests that `beforeExit` has just sent leave the process first.
      setImmediate(() => process.exit());
    });
  }
}

/**
 * Node's stream for a file drops the rest of a write that fills the disk, without an error
 * (docs/findings/node-stdout-drops-short-writes.sh). `writeFileSync` continues, and so gets the
 * error.
 */
function detectShortWrites(stream: Writable & { readonly fd: number }): void {
  stream._write = (chunk: Uint8Array, _, done) => {
    try {
      writeFileSync(stream.fd, chunk);
    } catch (error) {
      return done(error as Error);
    }
    done();
  };
}
