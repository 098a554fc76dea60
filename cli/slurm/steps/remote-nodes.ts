/**
 * Runs a step's tasks on the job's other nodes. Connections pass through the cluster (relay.ts),
 * so nodes need not reach each other. Without a login they use direct.ts.
 */
import { lookup } from 'node:dns/promises';
import { Socket } from 'node:net';
import { type Duplex, Writable } from 'node:stream';
import { MesozooError } from '#protocol/core/errors.ts';
import { parseIndices } from '#protocol/tasks/arrays/index-ranges.ts';
import type { TaskView } from '#protocol/tasks/task-views.ts';
import { requestTask, type SlurmContext } from '../command.ts';
import { FAILED_STATUS } from '../pmi/server.ts';
import { watchLocalAddress } from './address-watch.ts';
import { type CurrentJob, deriveToken, type Environment } from './current-job.ts';
import { connectDirectly } from './direct.ts';
import type { OutputHandler, PmiHandlers, StepTask, TaskEnd, TaskSpec } from './local-task.ts';
import { openRelay } from './relay.ts';
import { OUTAGE_TIMEOUT_MS, pauseBeforeRetry, waitOutOutage } from './resumable-exec.ts';
import { onMessage, sendMessage, verifyToken } from './wire.ts';

const LOST = 'lost the connection to its node';

/** A route to one port of a node. */
interface Route {
  readonly port: number;
  connect(): Duplex | Promise<Duplex>;
}

export class RemoteNodes {
  private readonly call: SlurmContext;
  private readonly job: CurrentJob;
  private readonly sockets: Duplex[] = [];
  private task: Promise<TaskView> | undefined;

  constructor(call: SlurmContext, job: CurrentJob) {
    this.call = call;
    this.job = job;
  }

  /** Opens one authenticated connection per task. Rejects with MesozooError. */
  async connect(node: number, tasks: number): Promise<Duplex[]> {
    const { job } = this;
    let reason = "the job's step server is not listening";
    const failed = (text: string) => {
      reason = text;
    };
    const routes = await this.findRoutes(node, failed);
    // The node's step server, which starts the tasks there, may not listen yet, and takes only one
    // of the node's ports. Another program may have any of the others. So we try all of them in
    // turn, until a peer sends the token that only this job knows.
    const open = async () => {
      for (
        const startedMs = performance.now();
        performance.now() < startedMs + OUTAGE_TIMEOUT_MS;
        await pauseBeforeRetry(startedMs)
      )
        for (const route of routes) {
          const socket = await route.connect();
          if (!(await verifyToken(socket, deriveToken(job, `node ${node} port ${route.port}`))))
            continue;
          socket.write(deriveToken(job, 'srun'));
          this.sockets.push(socket);
          if (socket instanceof Socket) void watchLocalAddress(socket, job.taskId);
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
    for (const socket of this.sockets) socket.destroy();
  }

  private async findRoutes(node: number, failed: (reason: string) => void): Promise<Route[]> {
    const { job } = this;
    const host = job.hostnames[node]!;
    // The master sets `directPorts` only if the first node may have no login: in an MPI gang, or on
    // a host that has joined the cluster.
    if (job.directPorts === undefined) return this.forwardPorts(node, failed);
    // The job's nodes connect directly, by their host names. If this name does not resolve, we go
    // through the cluster after all, provided that we have a login. An MPI gang has one if it has
    // its submitter's environment.
    const isResolved = await lookup(host).catch(() => undefined);
    if (!isResolved && (await this.call.connect().catch(() => undefined)))
      return this.forwardPorts(node, failed);
    return [...(parseIndices(job.directPorts[node]!) ?? [])].map((port) => ({
      port,
      connect: () =>
        connectDirectly(job, { host, port }).on('error', ({ message }) => failed(message)),
    }));
  }

  private async forwardPorts(node: number, failed: (reason: string) => void): Promise<Route[]> {
    const { call, job } = this;
    const { taskId } = job;
    this.task ??= waitOutOutage(call, () => requestTask(call, 'task.get', { taskId }));
    const ranges = (await this.task).attempt?.ranks?.[node]?.resources.ports ?? [];
    const ports = [...(parseIndices(ranges.map((range) => range.join('-')).join()) ?? [])];
    return ports.map((port) => ({
      port,
      async connect() {
        const ordered = [...new Set([port, ...ports])];
        const socket = await openRelay(call, { taskId, rank: node }, ordered, failed);
        return job.directPorts === undefined ? socket : connectDirectly(job, { socket });
      },
    }));
  }
}

/** Resolves with the reason why the node cannot serve PMIx, if there is one. Closes the socket. */
export function probeRemoteLibrary(socket: Duplex, env: Environment): Promise<string | undefined> {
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
  socket: Duplex,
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
    // The connection was opened before the step began, and may have closed while srun connected to
    // the other nodes. Its `close` event has then passed.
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
