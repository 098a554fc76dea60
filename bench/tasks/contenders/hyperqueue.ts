/**
 * Runs HyperQueue from its official PyPI package, which has the server and worker but no CLI.
 * Output goes to files, as in mesozoo; nothing else is persisted. Its client polls for completion
 * once a second, so single-task latency is not measured and the rate is slightly understated.
 */
import { spawn } from 'node:child_process';
import { once } from 'node:events';
import { join } from 'node:path';
import { createInterface } from 'node:readline';
import type { StartContender } from './contender.ts';
import { runProgram } from './run-command.ts';

export const HYPERQUEUE = 'hyperqueue==0.27.0';

export function installPythonPackages(directory: string, ...pipArgs: string[]): Promise<unknown> {
  return runProgram(['python3', '-m', 'pip', 'install', '--target', directory, ...pipArgs]);
}

export const startHyperQueue: StartContender = async (directory) => {
  await installPythonPackages(directory, HYPERQUEUE);
  const child = spawn('python3', [join(import.meta.dirname, 'hyperqueue_jobs.py')], {
    cwd: directory,
    env: { ...process.env, PYTHONPATH: directory },
    stdio: ['pipe', 'pipe', 'ignore'],
  });
  const exited = once(child, 'exit');
  const lines = createInterface(child.stdout)[Symbol.asyncIterator]();
  return {
    async many(tasks) {
      child.stdin.write(`${tasks}\n`);
      for (let line = await lines.next(); line.value !== 'done'; line = await lines.next())
        if (line.done) throw new Error('a HyperQueue job failed');
    },
    stop() {
      child.kill('SIGKILL');
      return exited;
    },
  };
};
