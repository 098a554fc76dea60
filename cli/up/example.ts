/**
 * Runs the example job on a freshly started cluster, and prints the states and output of its tasks
 * as they arrive.
 */

import { randomBytes } from 'node:crypto';
import { existsSync } from 'node:fs';
import { fileURLToPath } from 'node:url';
import { formatFailure } from '#protocol/tasks/text/format-result.ts';
import { type Connection, connectCluster } from '#runtime/nats/client-connection.ts';
import type { NatsAddress } from '#runtime/nats/login/address.ts';
import { formatPath } from '#supervisor/core/paths.ts';
import { formatState } from '../format/labels.ts';
import { decodeLines } from '../format/line-splitter.ts';
import { keepControls } from '../format/sanitize.ts';
import { readJob } from '../tasks/jobs/job.ts';
import { type SubmittedTask, submitJob } from '../tasks/jobs/submit.ts';
import { followTask } from '../tasks/stream.ts';
import type { Terminal } from './terminal.ts';

const exampleFile = fileURLToPath(new URL('../../examples/hello.json', import.meta.url));

/** Never rejects: a failed example must not stop a running cluster. */
export async function showExample(address: NatsAddress, terminal: Terminal): Promise<void> {
  if (!existsSync(exampleFile)) return terminal.error(`the example job is missing: ${exampleFile}`);
  terminal.line();
  terminal.line(`Example: ${formatPath(exampleFile)}`);
  try {
    if (await runExample(exampleFile, address, terminal)) return;
    terminal.error('the example job failed: see its output above');
  } catch (error) {
    terminal.error(`cannot run the example job: ${(error as Error).message}`);
  }
}

/** Resolves with true if every task finished successfully. */
async function runExample(
  file: string,
  address: NatsAddress,
  terminal: Terminal,
): Promise<boolean> {
  const job = readJob(file);
  const width = Math.max(...job.tasks.map(({ name }) => name.length));
  const connection = await connectCluster({ ...address, cluster: 'mz' });
  try {
    const run = `example-${randomBytes(4).toString('hex')}`;
    const submitted = await submitJob(job, run, {
      submit: (request) => connection.call('task.submit', request),
    });
    const finished = await Promise.all(
      submitted.map((task) => followAndPrint(task, connection, width, terminal)),
    );
    return finished.every((each) => each);
  } finally {
    await connection.close();
  }
}

async function followAndPrint(
  { name, taskId }: SubmittedTask,
  connection: Connection,
  width: number,
  terminal: Terminal,
): Promise<boolean> {
  const print = (text: string) => terminal.line(`  ${name.padEnd(width)}  ${text}`);
  const task = await followTask(
    connection,
    taskId,
    { streams: ['stdout', 'stderr'], untilEnd: true },
    {
      changed: (view) =>
        print(`${formatState(view.state, terminal.coloured)} ${formatFailure(view)}`.trimEnd()),
      lines: (_, lines) => {
        for (const line of decodeLines(lines)) print(terminal.dim(`| ${keepControls(line)}`));
      },
    },
  );
  return task.state === 'TASK_FINISHED';
}
