/** BullMQ's worker, with the functions of project/functions.ts. Its argument is the port of Redis. */
import { loadBullMq, QUEUE } from './bullmq.ts';
import { CONCURRENCY } from './contender.ts';

const { Worker } = loadBullMq();
const connection = { host: '127.0.0.1', port: Number(process.argv[2]) };
const worker = new Worker(
  QUEUE,
  async ({ name, data: { n }, attemptsMade }) => {
    if (name === 'flaky' && n % 10 === 0 && attemptsMade === 0)
      throw new Error('the first attempt fails');
    return { n };
  },
  { connection, concurrency: CONCURRENCY },
);
await worker.waitUntilReady();
console.log('ready');
