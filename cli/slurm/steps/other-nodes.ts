/**
 * Tasks of a step on the job's other nodes. The way there is that of `mesozoo forward`, so that nodes need not reach each
 * other; without a login it is that of direct.ts.
 */
import { connect, type Socket } from 'node:net';
import { Writable } from 'node:stream';
import { setTimeout as pause } from 'node:timers/promises';
import { MesozooError } from '../../../protocol/core/errors.ts';
import { parseIndices } from '../../../protocol/tasks/arrays/index-ranges.ts';
import type { TaskView } from '../../../protocol/tasks/task-api.ts';
import { Forwarding } from '../../tasks/attached/forwarding.ts';
import { askTask, type Call } from '../call.ts';
import { connectDirectly } from './direct.ts';
import type { StepTask, TakeOutput, TaskEnd, TaskOrder } from './local-task.ts';
import { type OwnJob, tokenOf } from './own-job.ts';
import { greets, listen, say } from './wire.ts';

/** The script may be there before the other nodes are. */
const PATIENCE_MS = 120_000;
const RETRY_MS = 100;

/** To one port of a node. */
interface Way {
  readonly port: number;
  connect(): Socket;
}

export class OtherNodes {
  private readonly call: Call;
  private readonly job: OwnJob;
  private readonly forwardings: Forwarding[] = [];
  private task: Promise<TaskView> | undefined;

  constructor(call: Call, job: OwnJob) {
    this.call = call;
    this.job = job;
  }

  /** A connection for each of so many tasks. Rejects with MesozooError. */
  async reach(node: number, tasks: number): Promise<Socket[]> {
    const { job } = this;
    let why = 'nothing of the job listens there';
    const failed = (text: string) => {
      why = text;
    };
    const ways =
      job.directPorts === undefined
        ? await this.waysThroughCluster(node, failed)
        : [...(parseIndices(job.directPorts[node]!) ?? [])].map((port) => ({
            port,
            connect: () =>
              connectDirectly(job, node, port).on('error', ({ message }) => failed(message)),
          }));
    const open = async () => {
      for (
        const untilMs = performance.now() + PATIENCE_MS;
        performance.now() < untilMs;
        await pause(RETRY_MS)
      )
        for (const way of ways) {
          const socket = way.connect();
          if (!(await greets(socket, tokenOf(job, `node ${node} port ${way.port}`)))) continue;
          socket.write(tokenOf(job, 'srun'));
          return socket;
        }
      throw new MesozooError(
        'UNAVAILABLE',
        `node ${job.hostnames[node]} cannot be reached: ${why}`,
      );
    };
    return [await open(), ...(await Promise.all(Array.from({ length: tasks - 1 }, open)))];
  }

  close(): void {
    for (const forwarding of this.forwardings) forwarding.close();
  }

  private async waysThroughCluster(node: number, failed: (why: string) => void): Promise<Way[]> {
    const { call, job } = this;
    this.task ??= askTask(call, 'get', { taskId: job.taskId });
    const ranges = (await this.task).attempt?.parts?.[node]?.resources.ports ?? [];
    const forwarding = new Forwarding(await call.connect(), job.taskId, node, failed);
    void forwarding.refusal.then(({ message }) => failed(message));
    this.forwardings.push(forwarding);
    const ways: Way[] = [];
    for (const [first, last] of ranges)
      for (let port = first; port <= last; port++) {
        const local = await forwarding.listen('127.0.0.1', { local: 0, remote: port });
        ways.push({
          port,
          connect: () => connect({ port: local, host: '127.0.0.1', noDelay: true }),
        });
      }
    return ways;
  }
}

export function startRemoteTask(socket: Socket, order: TaskOrder, output: TakeOutput): StepTask {
  let taken: (() => void) | undefined;
  const stdin = new Writable({
    write(bytes: Buffer, _, done) {
      taken = done;
      void say(socket, { type: 'input', dataBase64: bytes.toString('base64') });
    },
  }).on('finish', () => void say(socket, { type: 'input' }));
  const ended = new Promise<TaskEnd>((resolve) => {
    const lost = () => resolve({ exitCode: 1, problem: 'the connection to its node is lost' });
    if (socket.destroyed) lost();
    socket.on('close', lost);
    listen(socket, (message) => {
      if (message.type === 'taken') taken?.();
      else if (message.type === 'ended') resolve(message.end);
      else if (message.type === 'output') {
        const full = output(message.stream, Buffer.from(message.dataBase64, 'base64'));
        if (full !== undefined) socket.pause();
        void full?.then(() => socket.resume());
      }
    });
  }).finally(() => {
    socket.destroy();
    stdin.destroy();
  });
  void say(socket, { type: 'start', order });
  return { stdin, ended, signal: (signal) => void say(socket, { type: 'signal', signal }) };
}
