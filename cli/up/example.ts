/** Runs a job of several tasks at a new cluster and shows their states and output as they happen. */
import { randomBytes } from 'node:crypto';
import { existsSync } from 'node:fs';
import { fileURLToPath } from 'node:url';
import type { TaskReplies } from '../../protocol/tasks/task-api.ts';
import { howItEnded } from '../../protocol/tasks/text/end-words.ts';
import { type Connection, connectCluster } from '../../runtime/nats/client-connection.ts';
import { LineCutter } from '../format/line-cutter.ts';
import { readJob } from '../tasks/jobs/job.ts';
import { type SubmittedTask, submitJob } from '../tasks/jobs/submit.ts';
import { followTask } from '../tasks/stream.ts';
import { stateText } from '../tasks/words.ts';
import { shown } from './telling.ts';
import type { Terminal } from './terminal.ts';

const exampleFile = fileURLToPath(new URL('../../examples/hello.json', import.meta.url));

/** Never rejects: the cluster is up, and that the example could not be run is no reason to end it. */
export async function showExample(natsUrl: string, terminal: Terminal): Promise<void> {
  if (!existsSync(exampleFile)) return terminal.problem(`no example at ${exampleFile}`);
  terminal.line();
  terminal.line(`Example: ${shown(exampleFile)}`);
  try {
    if (await runExample(exampleFile, natsUrl, terminal)) return;
    terminal.problem('the example did not finish as it should: see above');
  } catch (error) {
    terminal.problem(`the example could not be run: ${(error as Error).message}`);
  }
}

/** Resolves with whether every task finished. */
async function runExample(file: string, natsUrl: string, terminal: Terminal): Promise<boolean> {
  const job = readJob(file);
  const width = Math.max(...job.tasks.map(({ name }) => name.length));
  const connection = await connectCluster({ url: natsUrl, cluster: 'mz' });
  try {
    const run = `example-${randomBytes(4).toString('hex')}`;
    const submitted = await submitJob(job, run, {
      submit: (request) =>
        connection.ask<TaskReplies['submit']>(connection.subjects.task('submit'), request, {
          repeatable: true,
        }),
    });
    const finished = await Promise.all(
      submitted.map((task) => show(task, connection, width, terminal)),
    );
    return finished.every((each) => each);
  } finally {
    await connection.close();
  }
}

async function show(
  { name, taskId }: SubmittedTask,
  connection: Connection,
  width: number,
  terminal: Terminal,
): Promise<boolean> {
  const tell = (text: string) => terminal.line(`  ${name.padEnd(width)}  ${text}`);
  const lines = { stdout: new LineCutter(), stderr: new LineCutter() };
  const task = await followTask(
    connection,
    taskId,
    { streams: ['stdout', 'stderr'], untilEnd: true },
    {
      changed: (view) =>
        tell(`${stateText(view.state, terminal.coloured)} ${howItEnded(view)}`.trimEnd()),
      output: (stream, bytes) => {
        for (const line of lines[stream].add(bytes)) tell(terminal.dim(`| ${line}`));
      },
    },
  );
  for (const line of [...lines.stdout.rest(), ...lines.stderr.rest()])
    tell(terminal.dim(`| ${line}`));
  return task.state === 'TASK_FINISHED';
}
