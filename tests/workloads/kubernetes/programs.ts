/** Starts the adapter and etcd. */
import { spawn } from 'node:child_process';
import { once } from 'node:events';
import { join, resolve } from 'node:path';
import { setTimeout as pause } from 'node:timers/promises';
import { registerInterruptCleanup } from '../../cluster/interrupt-cleanup.ts';
import { reservePort } from '../../support/nats-server.ts';

export const root = resolve(import.meta.dirname, '../../..');
export const adapterDirectory = join(root, 'integrations/kubernetes');
const START_TIMEOUT_MS = 120_000;
const running = new Set<Program>();

/** A process group, with its stdout and stderr in `output`. */
export class Program {
  output = '';
  readonly exited: Promise<number | null>;
  readonly kill: () => Promise<void>;
  private readonly pid: number;
  private hasExited = false;

  constructor([program, ...args]: readonly string[], env: NodeJS.ProcessEnv = {}, cwd = root) {
    const child = spawn(program!, args, { cwd, env: { ...process.env, ...env }, detached: true });
    this.pid = child.pid!;
    for (const stream of [child.stdout, child.stderr])
      stream.on('data', (data) => (this.output += data));
    this.exited = once(child, 'close').then(([code]) => {
      this.hasExited = true;
      return code;
    });
    this.kill = registerInterruptCleanup(async () => {
      this.signal('SIGKILL');
      await this.exited;
      running.delete(this);
    });
    running.add(this);
  }

  signal(signal: NodeJS.Signals): void {
    try {
      if (!this.hasExited) process.kill(-this.pid, signal);
    } catch (error) {
      if ((error as NodeJS.ErrnoException).code !== 'ESRCH') throw error;
    }
  }

  /** Rejects with the output if the program exits first. */
  async waitUntil(isReady: (output: string) => boolean | Promise<boolean>): Promise<this> {
    const deadlineMs = performance.now() + START_TIMEOUT_MS;
    while (!(await isReady(this.output))) {
      if (this.hasExited || performance.now() > deadlineMs)
        throw new Error(`the program is not ready:\n${this.output.slice(-5000)}`);
      await pause(100);
    }
    return this;
  }
}

export const killPrograms = () => Promise.all([...running].map((program) => program.kill()));

export interface AdapterOptions {
  readonly natsUrl: string;
  /** Has the socket, and the login in `mesozoo/kubernetes-login`. */
  readonly directory: string;
  readonly socket: string;
  readonly args?: readonly string[];
  readonly env?: NodeJS.ProcessEnv;
}

export function spawnAdapter({ natsUrl, directory, socket, args = [], env }: AdapterOptions) {
  const command = [join(adapterDirectory, 'start'), '--socket', join(directory, socket), ...args];
  return new Program(command, { MESOZOO_NATS: natsUrl, XDG_CONFIG_HOME: directory, ...env });
}

export const startAdapter = (options: AdapterOptions) =>
  spawnAdapter(options).waitUntil((output) => output.includes('Serving'));

/** Starts etcd with its default settings, and resolves with the members' client addresses. */
export async function startEtcd(
  directory: string,
  size: number,
  program = 'etcd',
): Promise<string[]> {
  const reserveUrl = async () => `http://127.0.0.1:${await reservePort()}`;
  const members: { name: string; client: string; peer: string }[] = [];
  while (members.length < size)
    members.push({
      name: `etcd-${members.length}`,
      client: await reserveUrl(),
      peer: await reserveUrl(),
    });
  const initial = members.map(({ name, peer }) => `${name}=${peer}`).join();
  const start = ({ name, client, peer }: (typeof members)[number]) =>
    new Program([
      ...[
        program,
        '--name',
        name,
        '--data-dir',
        join(directory, name),
        '--initial-cluster',
        initial,
      ],
      ...['--listen-client-urls', client, '--advertise-client-urls', client],
      ...['--listen-peer-urls', peer, '--initial-advertise-peer-urls', peer],
    ]).waitUntil((output) => /serving (insecure )?client (requests|traffic)/.test(output));
  await Promise.all(members.map(start));
  return members.map(({ client }) => new URL(client).host);
}
