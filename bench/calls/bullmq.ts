/** BullMQ on Redis, with one worker process. Both are installed on first use. */
import { execFileSync, spawn } from 'node:child_process';
import { type EventEmitter, on, once } from 'node:events';
import { existsSync, mkdirSync, mkdtempSync, rmSync } from 'node:fs';
import { createRequire } from 'node:module';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { setImmediate } from 'node:timers/promises';
import { ensureCondaProgram } from '#tests/support/conda.ts';
import { reservePort } from '#tests/support/nats-server.ts';
import type { CallInput, Contender } from './contender.ts';

const PACKAGES = ['bullmq@6.9.14', 'ioredis@6.2.0'];
const DIRECTORY = join(import.meta.dirname, '../../node_modules/.cache/bench-bullmq');
export const QUEUE = 'calls';

interface Closable extends EventEmitter {
  waitUntilReady(): Promise<unknown>;
  close(): Promise<void>;
}

interface Job {
  readonly id: string;
  readonly name: string;
  readonly data: CallInput;
  readonly attemptsMade: number;
}

/** The part of its API that the benchmark uses. */
interface BullMq {
  readonly Queue: new (
    name: string,
    options: object,
  ) => Closable & {
    add(name: string, data: CallInput, options: object): Promise<Job>;
    addBulk(jobs: readonly object[]): Promise<Job[]>;
  };
  readonly QueueEvents: new (name: string, options: object) => Closable;
  readonly Worker: new (name: string, run: (job: Job) => unknown, options: object) => Closable;
}

export function loadBullMq(): BullMq {
  if (!existsSync(join(DIRECTORY, 'node_modules/bullmq'))) {
    mkdirSync(DIRECTORY, { recursive: true });
    execFileSync('npm', ['install', '--prefix', DIRECTORY, ...PACKAGES], { stdio: 'ignore' });
  }
  return createRequire(join(DIRECTORY, 'index.js'))('bullmq');
}

export interface BullMqOptions {
  /** `appendfsync always`, so that an accepted job is on disk as a call is. */
  readonly isDurable: boolean;
  /** Adds the jobs of one tick with `addBulk`, as our client does by itself. */
  readonly isBulk?: boolean;
}

export async function startBullMq({ isDurable, isBulk }: BullMqOptions): Promise<Contender> {
  const { Queue, QueueEvents } = loadBullMq();
  const directory = mkdtempSync(join(tmpdir(), 'mesozoo-bench-'));
  const port = await reservePort();
  const durable = isDurable ? ['--appendonly', 'yes', '--appendfsync', 'always'] : [];
  const settings = ['--bind', '127.0.0.1', '--port', String(port), '--dir', directory, ...durable];
  const redis = spawn(await ensureCondaProgram('redis-server'), settings);
  for await (const [text] of on(redis.stdout, 'data')) if (/Ready to accept/.test(text)) break;
  const worker = spawn(
    process.execPath,
    [join(import.meta.dirname, 'bullmq-worker.ts'), `${port}`],
    { stdio: ['ignore', 'pipe', 'inherit'] },
  );
  await once(worker.stdout, 'data');
  const options = { connection: { host: '127.0.0.1', port } };
  const queue = new Queue(QUEUE, options);
  const events = new QueueEvents(QUEUE, { ...options, lastEventId: '0' });
  await events.waitUntilReady();

  // `waitUntilFinished` would cost a further request for each job.
  const results = new Map<string, PromiseWithResolvers<unknown>>();
  const getResult = (id: string) => results.getOrInsertComputed(id, () => Promise.withResolvers());
  events.on('completed', ({ jobId, returnvalue }) => getResult(jobId).resolve(returnvalue));
  let bulk: { readonly jobs: object[]; readonly added: Promise<Job[]> } | undefined;
  const addToBulk = async (name: string, data: CallInput, opts: object) => {
    bulk ??= {
      jobs: [],
      added: setImmediate().then(() => {
        const { jobs } = bulk!;
        bulk = undefined;
        return queue.addBulk(jobs);
      }),
    };
    const index = bulk.jobs.push({ name, data, opts }) - 1;
    return (await bulk.added)[index]!;
  };
  return {
    listPids: () => [redis.pid!, worker.pid!],
    async run(name, input, jobId) {
      const settings = { jobId, attempts: name === 'flaky' ? 2 : 1 };
      const { id } = await (isBulk
        ? addToBulk(name, input, settings)
        : queue.add(name, input, settings));
      const result = await getResult(id).promise;
      results.delete(id);
      return result;
    },
    async stop() {
      await Promise.all([queue.close(), events.close()]);
      for (const child of [worker, redis]) {
        child.kill('SIGKILL');
        await once(child, 'exit');
      }
      rmSync(directory, { recursive: true });
    },
  };
}
