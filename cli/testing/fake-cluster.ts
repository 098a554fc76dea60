/**
 * A fake cluster for command tests: scripted replies by subject, manually published events, and
 * captured output.
 */

import { setImmediate } from 'node:timers/promises';
import { FakeClock } from '#actors/testing/fake-clock.ts';
import { createSubscription } from '#actors/testing/subscription.ts';
import type { CoordReport } from '#protocol/cluster/health.ts';
import { encode } from '#protocol/core/codec.ts';
import { MesozooError } from '#protocol/core/errors.ts';
import { createSubjects } from '#protocol/nats/subjects.ts';
import type { TaskState } from '#protocol/tasks/task-states.ts';
import type { TaskView } from '#protocol/tasks/task-views.ts';
import { systemClock } from '#runtime/basics/clock.ts';
import { systemRandom } from '#runtime/basics/random.ts';
import { type Connection, NoConnectionError } from '#runtime/nats/client-connection.ts';
import type { InputSource, Interrupt, Platform, Terminal } from '../core/context.ts';
import { runCommandLine } from '../program.ts';

type Respond = (request: Record<string, unknown>) => unknown;

export interface CommandResult {
  readonly exitCode: number;
  readonly stdout: string;
  readonly stderr: string;
}

export class FakeCluster {
  workingDirectory: Platform['workingDirectory'];
  /** Whether standard output is a terminal. */
  terminal = false;
  /** Set this to simulate an interactive terminal. */
  screen: FakeTerminal | undefined;
  /**
   * Reply functions by subject, without the cluster prefix: `task.list`. A thrown error becomes the
   * reply.
   */
  readonly replies: Record<string, Respond> = {
    'user.get': () => ({ name: 'local', groups: [], isOperator: true, grants: [] }),
  };
  readonly requests: { readonly subject: string; readonly request: Record<string, unknown> }[] = [];
  /** For how long the last request to each endpoint would have been retried, unless by default. */
  readonly retryTimeoutsMs = new Map<string, number | undefined>();
  /** The replies to `quorum.state`. */
  coords: readonly CoordReport[] = [];
  /** The replies to `server.events`. */
  serverReports: readonly object[] = [];
  reachable = true;
  stdin: string | Buffer = '';
  env: Record<string, string> = {};
  piped: InputSource | undefined;
  readonly addresses: string[] = [];
  private readonly listeners = new Map<string, Set<(payload: Uint8Array) => void>>();
  readonly interrupts = new Set<(signal: Interrupt) => void>();
  readonly outputClosedHandlers = new Set<() => void>();
  private readonly virtualClock: FakeClock | undefined;

  /** With `skipsWaits`, a command's timers fire in order without delay. Replies must not take time. */
  constructor({ skipsWaits = false } = {}) {
    if (!skipsWaits) return;
    this.virtualClock = new FakeClock();
    this.virtualClock.wallOffsetMs += Date.now() - this.virtualClock.wallMs();
  }

  async run(...args: string[]): Promise<CommandResult> {
    let stdout = '';
    let stderr = '';
    const text = (piece: string | Uint8Array) =>
      typeof piece === 'string' ? piece : Buffer.from(piece).toString('utf8');
    const platform: Platform = {
      workingDirectory: this.workingDirectory,
      stdout: {
        write: (piece, taken) => {
          stdout += text(piece);
          taken?.();
          this.screen?.written.push(text(piece));
        },
        isTTY: this.terminal,
      },
      stderr: { write: (piece) => (stderr += text(piece)) },
      env: this.env,
      ...(this.screen !== undefined && { terminal: this.screen }),
      piped: this.piped,
      openStdin: () => [Buffer.from(this.stdin)],
      connect: async ({ url, cluster }) => {
        this.addresses.push(`${url} ${cluster}`);
        if (!this.reachable) throw new NoConnectionError(`No cluster answers at ${url}`);
        return this.connection(cluster);
      },
      onInterrupt: (handler) => {
        this.interrupts.add(handler);
        return { stop: () => this.interrupts.delete(handler) };
      },
      onOutputClosed: (handler) => {
        this.outputClosedHandlers.add(handler);
        return { stop: () => this.outputClosedHandlers.delete(handler) };
      },
    };
    const exited = runCommandLine(args, platform);
    while (this.virtualClock && (await Promise.race([exited, setImmediate()])) === undefined)
      this.virtualClock.scheduler.step();
    return { exitCode: await exited, stdout, stderr };
  }

  publish(subject: string, event: object): void {
    const payload = encode(event, subject.startsWith('inspect.') ? 'json' : 'msgpack');
    for (const [pattern, handlers] of this.listeners) {
      const matcher = new RegExp(
        `^mz\\.${pattern.replaceAll('.', '\\.').replaceAll('*', '[^.]+').replace(/>$/, '.+')}$`,
      );
      if (matcher.test(`mz.${subject}`)) for (const handler of handlers) handler(payload);
    }
  }

  /** Whether a command has subscribed to a subject with this prefix. */
  isSubscribed(prefix: string): boolean {
    return [...this.listeners].some(
      ([pattern, handlers]) => pattern.startsWith(prefix) && handlers.size > 0,
    );
  }

  interrupt(): void {
    for (const handler of [...this.interrupts]) handler('SIGINT');
  }

  connection(cluster: string): Connection {
    const nothing = () => undefined;
    const log = { debug: nothing, info: nothing, warn: nothing, error: nothing, child: () => log };
    return {
      cluster,
      owner: 'local',
      subjects: createSubjects(cluster),
      ports: {
        clock: this.virtualClock ?? systemClock,
        random: systemRandom,
        log,
        transport: {
          inbox: '_INBOX.test',
          maxPayloadBytes: 1024 * 1024,
          publish: (subject, _, { reply = '' } = {}) => {
            for (const deliver of this.listeners.get(reply.slice(cluster.length + 1)) ?? []) {
              if (subject === `${cluster}.quorum.state`)
                for (const coord of this.coords) deliver(encode(coord, 'msgpack'));
              if (subject === `${cluster}.server.events`)
                for (const report of this.serverReports) deliver(encode(report, 'json'));
            }
          },
          serve: () => createSubscription(nothing),
          isConnected: () => true,
          onConnection: nothing,
          subscribe: (subject, handler) => {
            const pattern = subject.slice(cluster.length + 1);
            const deliver = (payload: Uint8Array) => handler({ subject, payload });
            const handlers = this.listeners.getOrInsertComputed(pattern, () => new Set());
            handlers.add(deliver);
            return createSubscription(() => handlers.delete(deliver));
          },
        },
      },
      call: async (name, request, options) => {
        this.retryTimeoutsMs.set(name, options?.retryTimeoutMs);
        this.requests.push({ subject: name, request: request as Record<string, unknown> });
        const respond = this.replies[name];
        if (respond === undefined)
          throw new MesozooError('UNAVAILABLE', `no responders on ${cluster}.${name}`);
        return (await respond(request as Record<string, unknown>)) as never;
      },
      close: async () => undefined,
    };
  }
}

export class FakeTerminal implements Terminal {
  columns = 80;
  rows = 24;
  readonly written: string[] = [];
  private readonly keys = new Set<(key: string) => void>();
  private readonly resizes = new Set<() => void>();
  private readonly exits = new Set<() => void>();

  /**
   * Whether any handler is still registered, which means that the terminal has not been restored.
   */
  get isInUse(): boolean {
    return this.keys.size + this.resizes.size + this.exits.size > 0;
  }

  size = () => ({ columns: this.columns, rows: this.rows });
  onResize = (handler: () => void) => addHandler(this.resizes, handler);
  onKey = (handler: (key: string) => void) => addHandler(this.keys, handler);
  onExit = (handler: () => void) => addHandler(this.exits, handler);
  input = (): InputSource => {
    let keys: { stop(): void } | undefined;
    const nothing = () => undefined;
    return {
      start: ({ data }) => {
        keys = this.onKey((key) => data(Buffer.from(key)));
      },
      pause: nothing,
      resume: nothing,
      stop: () => keys?.stop(),
    };
  };

  press(...keys: string[]): void {
    for (const key of keys) for (const handler of [...this.keys]) handler(key);
  }

  resize(columns: number, rows: number): void {
    Object.assign(this, { columns, rows });
    for (const handler of [...this.resizes]) handler();
  }

  exit(): void {
    for (const handler of [...this.exits]) handler();
  }

  /** Returns the lines that are currently on the screen. */
  shown(): string[] {
    const lines: string[] = [];
    const all = this.written.join('');
    const from = all.lastIndexOf('\u001b[2J');
    const pieces = all.slice(Math.max(0, from)).split('\u001b[').slice(1);
    let row = 0;
    for (const piece of pieces) {
      const position = /^(\d+);1H$/.exec(piece);
      if (position !== null) row = Number(position[1]) - 1;
      else if (piece.startsWith('2K')) lines[row] = piece.slice(2);
    }
    return Array.from(lines, (line) => line ?? '');
  }
}

function addHandler<Handler>(handlers: Set<Handler>, handler: Handler): { stop(): void } {
  handlers.add(handler);
  return { stop: () => handlers.delete(handler) };
}

export function taskView(
  fields: Partial<TaskView> & { taskId: string; state: TaskState },
): TaskView {
  const { taskId, name = taskId } = fields;
  return {
    name,
    request: {
      name,
      command: 'true',
      env: {},
      resources: { cpus: 0.1, mem: 32, disk: 0, gpus: 0, ports: 0 },
      dependsOn: [],
      queue: 'default',
      priority: 0,
      constraints: [],
      retry: { attempts: 1, delaySeconds: 1 },
      killGraceSeconds: 3,
    },
    number: 1,
    owner: 'local',
    submittedAtMs: 1_000,
    attempts: 0,
    history: [],
    ...fields,
  };
}

/** A scripted task. `task.get` returns its current state, and each `step` publishes an event. */
export class FakeTask {
  view: TaskView;
  readonly output = { stdout: '', stderr: '' };
  private readonly cluster: FakeCluster;

  constructor(cluster: FakeCluster, view: TaskView) {
    this.cluster = cluster;
    this.view = view;
    cluster.replies['task.get'] = () => this.view;
    cluster.replies['task.follow'] = () => ({ taskId: view.taskId, leaseMs: 10_000 });
    cluster.replies['task.output'] = ({ stream, offset }) => {
      const all = Buffer.from(this.output[stream as 'stdout' | 'stderr']);
      return { data: all.subarray(Number(offset)), offset, size: all.length };
    };
  }

  step(state: TaskState, more: Partial<TaskView> = {}): void {
    const attempt = {
      attemptId: `${this.view.taskId}.1`,
      agentId: 'agent-1',
      hostname: 'vm',
      resources: { cpus: 0.1, mem: 32, disk: 0, gpus: 0, ports: [] },
      stagedAtMs: 1_000,
    };
    this.view = { ...this.view, attempts: 1, attempt, ...more, state };
    const { taskId, name } = this.view;
    this.cluster.publish(`task.events.${taskId}`, { taskId, name, state, atMs: 2_000, ...more });
  }

  write(stream: 'stdout' | 'stderr', text: string, published = true): void {
    const offset = Buffer.byteLength(this.output[stream]);
    this.output[stream] += text;
    if (!published) return;
    const { taskId } = this.view;
    const chunk = { taskId, attemptId: `${taskId}.1`, offset, data: text };
    this.cluster.publish(`task.logs.${taskId}.${stream}`, chunk);
  }
}
