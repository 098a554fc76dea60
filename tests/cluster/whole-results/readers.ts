/** The ways in which users get a task's result. Each starts the script, and rejects where they would see an error. */
import {
  appendFileSync,
  createWriteStream,
  existsSync,
  readdirSync,
  readFileSync,
  statSync,
} from 'node:fs';
import { connect } from 'node:net';
import { join } from 'node:path';
import { pipeline } from 'node:stream/promises';
import { reservePort } from '../../support/nats-server.ts';
import { type Result, type Run, waitUntil } from './run.ts';
import { type Files, WRITE_BYTES_MAX } from './scripts.ts';

export interface Reader {
  readonly name: string;
  /** A `stream` cannot take back what it has delivered, a `step` is srun, and a `connection` is not stored. */
  readonly kind: 'stored' | 'stream' | 'step' | 'connection';
  readonly files?: Files;
  /** It may report an error without any interruption. */
  readonly mayFail?: true;
  readonly read: (run: Run) => Promise<Result>;
}

const TO_FILES = '>../reader/stdout 2>../reader/stderr';

/** Runs the script for one connection, with its stdout as the reply. */
const SERVER = `const { spawn } = require('node:child_process');
const server = require('node:net').createServer((socket) => {
  server.close();
  const { stdout } = spawn('sh', ['-c', 'sh script | cat'], { stdio: ['ignore', 'pipe', 'ignore'] });
  stdout.pipe(socket.on('error', () => stdout.destroy()).resume());
});
server.listen(process.argv[1], '127.0.0.1', () => require('node:fs').writeFileSync('listens', ''));`;

/** The command's own messages are no part of the task's stderr. */
function readStreams(run: Run): Result {
  const stderr = readFileSync(run.getPath('reader', 'stderr'), 'latin1');
  return {
    stdout: readFileSync(run.getPath('reader', 'stdout')),
    stderr: Buffer.from(stderr.replace(/(mesozoo|srun): .*\n/g, ''), 'latin1'),
  };
}

async function stream(run: Run, command: string): Promise<Result> {
  run.isStreamed = true;
  await run.start('task', command).done;
  return readStreams(run);
}

async function follow(run: Run): Promise<Result> {
  run.isStreamed = true;
  const chunks = { stdout: [] as Uint8Array[], stderr: [] as Uint8Array[] };
  for await (const { stream, data, newAttempt } of run.client.follow(await run.submit())) {
    if (newAttempt !== undefined) chunks[stream] = [];
    chunks[stream].push(data);
    if (stream === 'stdout') appendFileSync(run.getPath('reader', 'stdout'), data);
  }
  return { stdout: Buffer.concat(chunks.stdout), stderr: Buffer.concat(chunks.stderr) };
}

function startCopy(run: Run) {
  return run.start('reader', `exec mesozoo cp ${run.name}:results . 2>>stderr`);
}

/** The first is suspended within the large file. It may fail, but must not damage the second's copy. */
async function copyTwice(run: Run): Promise<Result> {
  await run.client.wait(await run.submit());
  const first = startCopy(run);
  const target = run.getPath('reader', 'results');
  const isLarge = (name: string) =>
    (statSync(join(target, name), { throwIfNoEntry: false })?.size ?? 0) > WRITE_BYTES_MAX;
  const hasBegun = () => existsSync(target) && readdirSync(target).some(isLarge);
  await waitUntil(() => hasBegun() || first.child.exitCode !== null, 1);
  first.child.kill('SIGSTOP');
  await startCopy(run).done;
  first.child.kill('SIGCONT');
  await first.done.catch(() => undefined);
  return { files: await run.listFiles('reader') };
}

async function readForwarded(run: Run): Promise<Result> {
  run.isStreamed = true;
  run.needsAgent = true;
  const [remote, local] = [await reservePort(), await reservePort()];
  await run.submit([process.execPath, '-e', SERVER, String(remote)]);
  await waitUntil(() => existsSync(run.getPath('task', 'listens')));
  const { child } = run.start(
    'reader',
    `exec mesozoo forward ${run.name} ${local}:${remote} >ports`,
  );
  const ports = run.getPath('reader', 'ports');
  const isListening = () => existsSync(ports) && readFileSync(ports).length > 0;
  await waitUntil(() => isListening() || child.exitCode !== null);
  const path = run.getPath('reader', 'stdout');
  await pipeline(connect(local, '127.0.0.1'), createWriteStream(path));
  return { stdout: readFileSync(path) };
}

export const readers: readonly Reader[] = [
  {
    name: 'submit > file',
    kind: 'stream',
    read: (run) => stream(run, `mesozoo submit -n ${run.name} -- sh script ${TO_FILES}`),
  },
  {
    name: 'submit | a slow program',
    kind: 'stream',
    read: (run) =>
      stream(
        run,
        `{ mesozoo submit -n ${run.name} -- sh script | dd bs=512 status=none; } ${TO_FILES}`,
      ),
  },
  {
    name: 'srun > file',
    kind: 'step',
    read: (run) => stream(run, `srun -J ${run.name} sh script ${TO_FILES}`),
  },
  {
    name: 'logs -f',
    kind: 'stream',
    async read(run) {
      run.isStreamed = true;
      return stream(run, `mesozoo logs -f --both ${await run.submit()} ${TO_FILES}`);
    },
  },
  {
    name: 'logs after the end',
    kind: 'stored',
    async read(run) {
      await run.client.wait(await run.submit());
      await run.start('task', `mesozoo logs --both ${run.name} ${TO_FILES}`).done;
      return readStreams(run);
    },
  },
  { name: "the library's follow", kind: 'stored', read: follow },
  { name: 'two cp at once', kind: 'stored', files: 'large', read: copyTwice },
  {
    name: 'cp of names that are not UTF-8',
    kind: 'stored',
    files: 'anyName',
    mayFail: true,
    async read(run) {
      await run.client.wait(await run.submit());
      await startCopy(run).done;
      return { files: await run.listFiles('reader') };
    },
  },
  { name: 'a forwarded port', kind: 'connection', read: readForwarded },
];
