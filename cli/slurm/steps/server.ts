/** What a job runs on each node but its first: it starts the tasks that the job's own srun asks for, until the job ends. */
import { once } from 'node:events';
import { createServer, type Socket } from 'node:net';
import { MesozooError } from '../../../protocol/core/errors.ts';
import { directServer } from './direct.ts';
import { PASSED_SIGNALS, type StepTask, startLocalTask } from './local-task.ts';
import { type Environment, type OwnJob, ownJob, tokenOf } from './own-job.ts';
import { greets, listen, say } from './wire.ts';

/** What this node's agent has said holds here, not what that of srun has. */
const OF_THE_NODE = /^(MESOZOO_|MESOS_SANDBOX$|HOSTNAME$|PORT\d+$|CUDA_VISIBLE_DEVICES$)/;

/** Resolves with 0 after SIGTERM, when its tasks have ended. Rejects with PORT_TAKEN. */
export async function serveSteps(env: Environment): Promise<number> {
  // What is sent to the whole job reaches the tasks without us.
  for (const signal of PASSED_SIGNALS) process.on(signal, () => undefined);
  const terminated = once(process, 'SIGTERM');
  const job = ownJob(env);
  const own = Object.fromEntries(Object.entries(env).filter(([name]) => OF_THE_NODE.test(name)));
  const isDirect = job.directPorts !== undefined;
  const take = (socket: Socket) => void serve(socket, job, own);
  for (const port of env.MESOZOO_PORTS?.split(',') ?? []) {
    const server = isDirect ? directServer(job, take) : createServer({ noDelay: true }, take);
    try {
      await once(server.listen(Number(port), isDirect ? undefined : '127.0.0.1'), 'listening');
    } catch (error) {
      if ((error as NodeJS.ErrnoException).code === 'EADDRINUSE') continue;
      throw error;
    }
    await terminated;
    server.close();
    return 0;
  }
  throw new MesozooError('PORT_TAKEN', `the ports of this job are in use: ${env.MESOZOO_PORTS}`);
}

async function serve(socket: Socket, job: OwnJob, own: Environment): Promise<void> {
  socket.write(tokenOf(job, `node ${job.node} port ${socket.localPort}`));
  if (!(await greets(socket, tokenOf(job, 'srun')))) return;
  let task: StepTask | undefined;
  socket.on('close', () => task?.signal('SIGKILL'));
  listen(socket, async (message) => {
    if (message.type === 'signal') task?.signal(message.signal);
    else if (message.type === 'input') {
      if (message.dataBase64 === undefined) task?.stdin?.end();
      else
        task?.stdin?.write(message.dataBase64, 'base64', () => void say(socket, { type: 'taken' }));
    } else if (message.type === 'start') {
      const { order } = message;
      task = startLocalTask({ ...order, env: { ...order.env, ...own } }, (stream, bytes) =>
        say(socket, { type: 'output', stream, dataBase64: bytes.toString('base64') }),
      );
      await say(socket, { type: 'ended', end: await task.ended });
      // srun closes it, when it has read all.
      socket.unref();
    }
  });
}
