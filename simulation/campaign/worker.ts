/** A campaign's worker process: runs each seed that it receives and returns the result. */
import { type RunOptions, type RunResult, run } from '../run.ts';

export interface WorkerReply {
  readonly result: RunResult;
  readonly cpuMs: number;
}

process.on('message', (options) => {
  const before = process.cpuUsage();
  const result = run(options as RunOptions);
  const { user, system } = process.cpuUsage(before);
  process.send?.({ result, cpuMs: (user + system) / 1000 } satisfies WorkerReply);
});
