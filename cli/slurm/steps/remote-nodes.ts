/**
 * Runs a step's tasks on the job's other nodes. Connections use port forwarding through the
 * cluster, like `mesozoo forward`, so nodes need not reach each other. Without a login they use
 * direct.ts.
 */
import { lookup } from 'node:dns/promises';
import { connect, type Socket } from 'node:net';
import { Writable } from 'node:stream';
import { setTimeout as pause } from 'node:timers/promises';
import { MesozooError } from '#protocol/core/errors.ts';
import { parseIndices } from '#protocol/tasks/arrays/index-ranges.ts';
import type { TaskView } from '#protocol/tasks/task-views.ts';
import { PortForwarder } from '../../tasks/attached/forwarding.ts';
import type { SlurmContext } from '../command.ts';
import { FAILED_STATUS } from '../pmi/server.ts';
import { type CurrentJob, deriveToken, type Environment } from './current-job.ts';
import { connectDirectly } from './direct.ts';
import type { OutputHandler, PmiHandlers, StepTask, TaskEnd, TaskSpec } from './local-task.ts';
import { onMessage, sendMessage, verifyToken } from './wire.ts';

/** The batch script may start before the step servers of the other nodes, or during a partition. */
const CONNECT_TIMEOUT_MS = 310_000;
/** A step server is usually only milliseconds late, so the delay grows with the time waited. */
const RETRY_MS_MIN = 10;
const RETRY_MS_MAX = 100;
const LOST = 'lost the connection to its node';

/** A route to one port of a node. */
interface Route {
  readonly port: number;
  connect(): Socket;
}

export class RemoteNodes {
  private readonly call: SlurmContext;
  private readonly job: CurrentJob;
  private readonly forwarders: PortForwarder[] = [];
  private task: Promise<TaskView> | undefined;

  constructor(call: SlurmContext, job: CurrentJob) {
    this.call = call;
    this.job = job;
  }

  /** Opens one authenticated connection per task. Rejects with MesozooError. */
  async connect(node: number, tasks: number): Promise<Socket[]> {
    const { job } = this;
    let reason = "the job's step server is not listening";
    const failed = (text: string) => {
      reason = text;
    };
    const routes = await this.findRoutes(node, failed);
    const open = async () => {
      for (
        const startedMs = performance.now();
        performance.now() < startedMs + CONNECT_TIMEOUT_MS;
        await pause(getRetryDelayMs(performance.now() - startedMs))
      )
        for (const route of routes) {
          const socket = route.connect();
          if (!(await verifyToken(socket, deriveToken(job, `node ${node} port ${route.port}`))))
            continue;
          socket.write(deriveToken(job, 'srun'));
          return socket;
        }
      throw new MesozooError(
        'UNAVAILABLE',
        `node ${job.hostnames[node]} cannot be reached: ${reason}`,
      );
    };
    return [await open(), ...(await Promise.all(Array.from({ length: tasks - 1 }, open)))];
  }

  close(): void {
    for (const forwarder of this.forwarders) forwarder.close();
  }

  private async findRoutes(node: number, failed: (reason: string) => void): Promise<Route[]> {
    const { job } = this;
    const host = job.hostnames[node]!;
    if (job.directPorts === undefined) return this.forwardPorts(node, failed);
    // A gang has a login if it has its submitter's environment, and then needs no name service.
    if (!(await lookup(host).catch(() => undefined))) {
      const routes = await this.forwardPorts(node, failed).catch(() => undefined);
      if (routes !== undefined) return routes;
    }
    return [...(parseIndices(job.directPorts[node]!) ?? [])].map((port) => ({
      port,
      connect: () => connectDirectly(job, host, port).on('error', ({ message }) => failed(message)),
    }));
  }

  private async forwardPorts(node: number, failed: (reason: string) => void): Promise<Route[]> {
    const { call, job } = this;
    const connection = await call.connect();
    this.task ??= connection.call(
      'task.get',
      { taskId: job.taskId },
      { retryTimeoutMs: CONNECT_TIMEOUT_MS },
    );
    const ranges = (await this.task).attempt?.ranks?.[node]?.resources.ports ?? [];
    const forwarder = new PortForwarder(connection, job.taskId, node, failed, {
      survivesPartitions: true,
    });
    void forwarder.denied.then(({ message }) => failed(message));
    this.forwarders.push(forwarder);
    const routes: Route[] = [];
    for (const [first, last] of ranges)
      for (let port = first; port <= last; port++) {
        const local = await forwarder.listen('127.0.0.1', { local: 0, remote: port });
        routes.push({
          port,
          connect: () =>
            job.directPorts === undefined
              ? connect({ port: local, host: '127.0.0.1', noDelay: true })
              : connectDirectly(job, '127.0.0.1', local),
        });
      }
    return routes;
  }
}

function getRetryDelayMs(waitedMs: number): number {
  return Math.min(RETRY_MS_MIN + waitedMs / 5, RETRY_MS_MAX);
}

/** Resolves with the reason why the node cannot serve PMIx, if there is one. Closes the socket. */
export function probeRemoteLibrary(socket: Socket, env: Environment): Promise<string | undefined> {
  return new Promise<string | undefined>((resolve) => {
    socket.on('close', () =>
      resolve('it does not answer: upgrade it, or start the program with mpirun inside a job'),
    );
    onMessage(socket, (message) => message.type === 'probed' && resolve(message.error));
    void sendMessage(socket, { type: 'probe', env });
  }).finally(() => socket.destroy());
}

/** The caller closes the task when all tasks of the step have ended. */
export function startRemoteTask(
  socket: Socket,
  spec: TaskSpec,
  output: OutputHandler,
  { onPmi, onPmix }: PmiHandlers,
): StepTask {
  let onAcknowledged: (() => void) | undefined;
  const stdin = new Writable({
    write(bytes: Buffer, _, done) {
      onAcknowledged = done;
      void sendMessage(socket, { type: 'input', dataBase64: bytes.toString('base64') });
    },
  }).on('finish', () => void sendMessage(socket, { type: 'input' }));
  const ended = new Promise<TaskEnd>((resolve) => {
    const lost = () => {
      onPmix({ type: 'closed', reason: LOST });
      resolve({ status: FAILED_STATUS, error: LOST });
    };
    if (socket.destroyed) lost();
    socket.on('close', lost);
    onMessage(socket, (message) => {
      if (message.type === 'acknowledged') onAcknowledged?.();
      else if (message.type === 'pmi') onPmi(message.text);
      else if (message.type === 'pmix') onPmix(message.message);
      else if (message.type === 'ended') resolve(message.end);
      else if (message.type === 'output') {
        const full = output(message.stream, Buffer.from(message.dataBase64, 'base64'));
        if (full !== undefined) socket.pause();
        void full?.then(() => socket.resume());
      }
    });
  }).finally(() => stdin.destroy());
  void sendMessage(socket, { type: 'start', spec });
  return {
    stdin,
    ended,
    close: () => void socket.destroy(),
    signal: (signal) => void sendMessage(socket, { type: 'signal', signal }),
    sendPmi: (text) => void sendMessage(socket, { type: 'pmi', text }),
    sendPmix(message) {
      if (socket.destroyed) onPmix({ type: 'closed', reason: LOST });
      else void sendMessage(socket, { type: 'pmix', message });
    },
  };
}
