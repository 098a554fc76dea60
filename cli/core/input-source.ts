/** Adapts stdin to the InputSource interface. */
import { fstatSync } from 'node:fs';
import type { Readable } from 'node:stream';
import type { InputSource } from './context.ts';

/** Returns undefined if stdin is a terminal or /dev/null. */
export function openPipedInput(): InputSource | undefined {
  const stat = fstatSync(0);
  const isPiped = stat.isFIFO() || stat.isSocket() || stat.isFile();
  return isPiped ? createInputSource(() => process.stdin) : undefined;
}

/** `open` is called only when reading starts. */
export function createInputSource(open: () => Readable): InputSource {
  let stream: Readable | undefined;
  let stopReading: () => void = () => undefined;
  return {
    start({ data, ended }) {
      stream = open();
      const onData = (bytes: Buffer) => data(bytes);
      // A read error counts as the end of input.
      stream.on('data', onData).once('end', ended).once('error', ended).resume();
      stopReading = () => stream?.off('data', onData).off('end', ended).off('error', ended).pause();
    },
    pause: () => stream?.pause(),
    resume: () => stream?.resume(),
    stop: () => stopReading(),
  };
}
