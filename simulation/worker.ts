/** A campaign's worker process: runs each seed that it receives and returns the result. */
import { type RunOptions, run } from './run.ts';

process.on('message', (options) => {
  process.send?.(run(options as RunOptions));
});
