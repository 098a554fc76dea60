/**
 * The step server, which a job runs on every node but the first. It starts the tasks that the job's
 * srun requests, until the job ends.
 */
import { once } from 'node:events';
import { existsSync } from 'node:fs';
import { createServer, type Socket } from 'node:net';
import { MesozooError } from '#protocol/core/errors.ts';
import { probeLibrary } from '../pmix/server-process.ts';
import { OPEN_FILES_VARIABLE } from '../resource-limits.ts';
import { watchLocalAddress } from './address-watch.ts';
import { type CurrentJob, deriveToken, type Environment, readCurrentJob } from './current-job.ts';
import { createDirectServer } from './direct.ts';
import { PASSED_SIGNALS, type StepTask, startLocalTask } from './local-task.ts';
import { OUTAGE_TIMEOUT_MS } from './resumable-exec.ts';
import { onMessage, sendMessage, verifyToken } from './wire.ts';

/** Variables that keep the value from this node's agent instead of the one from srun's node. */
const NODE_VARIABLES =
  /^(MESOZOO_|MESOS_SANDBOX$|HOSTNAME$|PORT\d+$|(CUDA|NVIDIA)_VISIBLE_DEVICES$|SLURM_JOB_GPUS$)/;

/**
 * Resolves with 0 after SIGTERM; the process then exits once its tasks have ended. Rejects with
 * PORT_TAKEN.
 */
export async function serveSteps(env: Environment): Promise<number> {
  // A signal to the whole job reaches the tasks directly, so the server ignores it.
  for (const signal of PASSED_SIGNALS) process.on(signal, () => undefined);
  const terminated = once(process, 'SIGTERM');
  const job = readCurrentJob(env);
  const nodeEnv = Object.fromEntries(
    Object.entries(env).filter(
      ([name]) => NODE_VARIABLES.test(name) && name !== OPEN_FILES_VARIABLE,
    ),
  );
  const isDirect = job.directPorts !== undefined;
  const onConnection = (socket: Socket) => void serve(socket, job, nodeEnv);
  for (const port of env.MESOZOO_PORTS?.split(',') ?? []) {
    const server = isDirect
      ? createDirectServer(job, onConnection)
      : createServer({ noDelay: true }, onConnection);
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

async function serve(socket: Socket, job: CurrentJob, nodeEnv: Environment): Promise<void> {
  socket.write(deriveToken(job, `node ${job.node} port ${socket.localPort}`));
  // srun relies on the connection from now on, although an outage may delay its token.
  if (!(await verifyToken(socket.unref(), deriveToken(job, 'srun'), OUTAGE_TIMEOUT_MS))) return;
  socket.ref();
  if (job.directPorts !== undefined) void watchLocalAddress(socket, job.taskId);
  let task: StepTask | undefined;
  socket.on('close', () => {
    task?.close();
    task?.sendPmix({ type: 'close' });
  });
  onMessage(socket, async (message) => {
    if (message.type === 'signal') task?.signal(message.signal);
    else if (message.type === 'pmi') task?.sendPmi(message.text);
    else if (message.type === 'pmix') task?.sendPmix(message.message);
    else if (message.type === 'probe')
      await sendMessage(socket, { type: 'probed', error: (await probeLibrary(message.env)).error });
    else if (message.type === 'input') {
      if (message.dataBase64 === undefined) task?.stdin?.end();
      else
        task?.stdin?.write(
          message.dataBase64,
          'base64',
          () => void sendMessage(socket, { type: 'acknowledged' }),
        );
    } else if (message.type === 'start') {
      const { spec } = message;
      // The temporary directory in the sandbox of srun's node does not exist here.
      const TMPDIR = existsSync(spec.env.TMPDIR ?? '') ? spec.env.TMPDIR : process.env.TMPDIR;
      task = startLocalTask(
        { ...spec, env: { ...spec.env, ...nodeEnv, TMPDIR } },
        (stream, bytes) =>
          sendMessage(socket, { type: 'output', stream, dataBase64: bytes.toString('base64') }),
        {
          onPmi: (text) => void sendMessage(socket, { type: 'pmi', text }),
          onPmix: (message) => void sendMessage(socket, { type: 'pmix', message }),
        },
      );
      await sendMessage(socket, { type: 'ended', end: await task.ended });
      // srun closes the socket when the step has ended.
      socket.unref();
    }
  });
}
