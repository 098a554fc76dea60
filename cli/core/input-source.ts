/** What comes in on standard input, piece by piece. */
import { fstatSync } from 'node:fs';
import type { Readable } from 'node:stream';
import type { InputSource } from './context.ts';

/** Undefined where nothing is piped in: a terminal, /dev/null. */
export function pipedInput(): InputSource | undefined {
  const stat = fstatSync(0);
  const isPiped = stat.isFIFO() || stat.isSocket() || stat.isFile();
  return isPiped ? sourceOf(() => process.stdin) : undefined;
}

/** `open` is called when somebody begins to read. */
export function sourceOf(open: () => Readable): InputSource {
  let stream: Readable | undefined;
  let stopReading: () => void = () => undefined;
  return {
    start({ data, ended }) {
      stream = open();
      const take = (bytes: Buffer) => data(bytes);
      // One that fails has nothing more to say.
      stream.on('data', take).once('end', ended).once('error', ended).resume();
      stopReading = () => stream?.off('data', take).off('end', ended).off('error', ended).pause();
    },
    pause: () => stream?.pause(),
    resume: () => stream?.resume(),
    stop: () => stopReading(),
  };
}
