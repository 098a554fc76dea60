/**
 * The virtual task processes of one host; implements the agent's Processes port. They outlive the
 * agent that started them, leave an exit record for its next run, and vanish when the host crashes.
 * Checkers treat them as ground truth.
 */

import type { Lending } from '#actors/ports/lending.ts';
import type {
  LaunchSpec,
  Pipe,
  PipeHandlers,
  ProcessEnd,
  Processes as ProcessesPort,
  ProcessIdentity,
  ProcessUsage,
} from '#actors/ports/processes.ts';
import { getRepository } from '#protocol/services/spec/images.ts';
import { isWorker } from '#protocol/services/spec/worker-command.ts';
import type { Lifetime } from '../core/lifetime.ts';
import type { SeededRandom } from '../core/random.ts';
import type { Scheduler } from '../core/scheduler.ts';
import type { Trace } from '../core/trace.ts';
import { VirtualCpus } from './cpus.ts';
import { findObstacle, type HostFault } from './host-faults.ts';
import { VirtualInput } from './input.ts';
import { readScript, type Step } from './script.ts';

const HANG_POLL_MS = 50;

export interface VirtualProcess {
  readonly hostname: string;
  readonly sandbox: string;
  readonly identity: ProcessIdentity;
  readonly spec: LaunchSpec;
  readonly startedMs: number;
  readonly hasHung?: boolean;
  /** The text of the files in the sandbox, by path. */
  readonly files: Map<string, string>;
  /** When the process opened $PORT0. */
  listenedMs?: number;
  /** Whether the process has idle priority now. */
  isIdle?: boolean;
  /** When the agent first signalled the process. */
  signalledMs?: number;
  /** The agent has sent a warning or a stop signal, perhaps before it has heard of the exit. */
  isAskedToStop?: boolean;
  end?: ProcessEnd;
  endedMs?: number;
}

/** What a worker's process runs in place of a script. */
export interface ResidentProgram {
  readonly isReady: boolean;
  /** Returns undefined while it does not listen. */
  connect(agent: Lifetime, handlers: PipeHandlers): Pipe | undefined;
  terminate(): void;
  readReport(): string;
  onEnd(end: ProcessEnd): void;
}

interface Running extends VirtualProcess {
  program?: ResidentProgram | undefined;
  trapsTerm: boolean;
  /** Set between SIGSTOP and SIGCONT: what the process does when it continues. */
  whenContinued?: (() => void)[] | undefined;
  /** Set if the process was launched with standard input. */
  readonly input: VirtualInput | undefined;
  readonly watchers: ((end: ProcessEnd) => void)[];
}

interface Sandbox {
  readonly output: Record<'stdout' | 'stderr', Uint8Array>;
  process: Running | undefined;
}

export interface HostProcessesOptions {
  readonly hostname: string;
  readonly scheduler: Scheduler;
  readonly random: SeededRandom;
  readonly trace: Trace;
  /** Without it, the host has no idle priority, and any number of cpus. */
  readonly cpus?: number;
  /** Hooks for the process oracle. */
  readonly onStart?: (process: VirtualProcess) => void;
  readonly onEnd?: (process: VirtualProcess) => void;
}

export class HostProcesses {
  /** Probability that a valid launch fails. */
  launchFailureChance = 0;
  /** Directory fingerprints, keyed by the path of the directory or of its marker file. */
  readonly directories = new Map<string, string>();
  fault: HostFault | undefined;
  /** The sandboxes whose launch hangs on that fault. */
  readonly hanging = new Set<string>();
  /** Called when a command has started. */
  onStarted: ((process: VirtualProcess) => void) | undefined;
  startWorker:
    | ((process: VirtualProcess, exit: (end: ProcessEnd) => void) => ResidentProgram)
    | undefined;
  /** Called before the first signal to a process takes effect. */
  onSignal: ((process: VirtualProcess) => void) | undefined;
  /** Called for each SIGKILL from the agent. */
  onKill: ((process: VirtualProcess) => void) | undefined;
  /** By sandbox: the cause of a stop that the agent could not write to its journal in time. */
  readonly stopNotes = new Map<string, string>();
  /** Sees each request of the agent before it takes effect. */
  observer:
    | { onLaunch(sandbox: string): void; onSignal(sandbox: string, signal: string): void }
    | undefined;
  private readonly options: HostProcessesOptions;
  private readonly sandboxes = new Map<string, Sandbox>();
  private readonly live = new Map<number, Running>();
  /** Also has those that have ended. */
  private readonly byPid = new Map<number, Running>();
  private readonly cpus: VirtualCpus;
  private nextPid = 100;
  private boot = 1;

  constructor(options: HostProcessesOptions) {
    this.options = options;
    this.cpus = new VirtualCpus(options.scheduler, options.cpus ?? Infinity);
  }

  get bootId(): string {
    return String(this.boot);
  }

  running(): readonly VirtualProcess[] {
    return [...this.live.values()];
  }

  /**
   * Simulates a power cut: all processes vanish without an exit record, and the sandbox files
   * remain.
   */
  crashHost(): void {
    this.boot++;
    for (const process of [...this.live.values()]) this.finish(process, { kind: 'vanished' });
  }

  /** Simulates kill -9 by someone other than the agent. */
  crashProcess({ identity }: VirtualProcess): void {
    this.finish(this.live.get(identity.pid)!, { kind: 'signalled', signal: 'SIGKILL' });
  }

  attach(lifetime: Lifetime): ProcessesPort {
    const { scheduler, random } = this.options;
    const soon = (run: () => void) =>
      scheduler.after(random.between(100, 2000), () => lifetime.input(run));
    const findLive = (sandbox: string) => {
      const process = this.sandboxes.get(sandbox)?.process;
      return process?.end === undefined ? process : undefined;
    };
    const abandoned = new Set<string>();
    const lending: Lending = {
      yieldsToImages: true,
      runsImages: true,
      readHost: () => ({ idleCpuSeconds: this.cpus.readIdleSeconds(), isShortOfMemory: false }),
      raisePriority: (sandbox) => {
        const process = findLive(sandbox);
        if (process !== undefined && lifetime.mayCall()) this.cpus.raisePriority(process);
      },
      isRunnable: (sandbox) => this.cpus.isRunnable(findLive(sandbox)),
    };
    return {
      ...(this.options.cpus !== undefined && { lending }),
      launch: (spec, started) => {
        if (!lifetime.mayCall()) return;
        this.observer?.onLaunch(spec.sandbox);
        const start = (hasHung: boolean) => {
          const { sandbox, prerequisites } = spec;
          this.hanging.delete(sandbox);
          // The fork may happen even if the agent dies before it gets the result. The next agent
          // process fences off one that hangs.
          if (!lifetime.isAlive && (hasHung || random.chance(0.5))) return;
          const obstacle = findObstacle(this.fault, prerequisites);
          if (hasHung && abandoned.has(sandbox)) soon(() => started({ failure: 'cancelled' }));
          else if (obstacle && this.fault!.probeTimeoutMs !== undefined) {
            this.hanging.add(sandbox);
            scheduler.after(HANG_POLL_MS * 1000, () => start(true));
          } else {
            const result = obstacle
              ? { failure: obstacle.message, obstacle }
              : this.launch(spec, hasHung);
            soon(() => started(result));
          }
        };
        scheduler.after(random.between(100, 5000), () => start(false));
      },
      abandon: (sandbox) => void abandoned.add(sandbox),
      watch: (sandbox, identity, ended) => {
        if (!lifetime.mayCall()) return;
        const process = this.sandboxes.get(sandbox)?.process;
        if (process === undefined || !isSame(process.identity, identity))
          soon(() => ended({ kind: 'vanished' }));
        else if (process.end !== undefined) {
          const { end } = process;
          soon(() => ended(end));
        } else process.watchers.push((end) => soon(() => ended(end)));
      },
      stopNotes: {
        write: (sandbox, cause) => {
          if (lifetime.mayCall() && !this.stopNotes.has(sandbox))
            this.stopNotes.set(sandbox, cause);
        },
        read: (sandbox) => this.stopNotes.get(sandbox),
      },
      find: (sandbox) => this.sandboxes.get(sandbox)?.process?.identity,
      signal: (identity, signal) => {
        if (!lifetime.mayCall()) return;
        const process = this.byPid.get(identity.pid);
        if (process === undefined || !isSame(process.identity, identity)) return;
        process.isAskedToStop ||= signal !== 'SIGSTOP' && signal !== 'SIGCONT';
        if (process.end !== undefined) return;
        // The warning signal of the workloads, which a process ignores by default.
        if (signal === 'SIGWINCH') return;
        this.observer?.onSignal(process.sandbox, signal);
        if (signal === 'SIGSTOP' || signal === 'SIGCONT') {
          this.setStopped(process, signal === 'SIGSTOP');
          return;
        }
        if (process.signalledMs === undefined) this.onSignal?.(process);
        process.signalledMs ??= scheduler.nowMs;
        if (signal === 'SIGKILL') this.onKill?.(process);
        if (signal === 'SIGTERM') process.program?.terminate();
        if (signal === 'SIGTERM' && (process.trapsTerm || process.program)) return;
        scheduler.after(random.between(100, 3000), () =>
          this.finish(process, { kind: 'signalled', signal }),
        );
      },
      fetchImage: ({ name, pull }, done) => {
        if (!lifetime.mayCall()) return;
        // Every tag has moved by the time of its next pull, and some pulls outlast a repetition.
        const id =
          name.split('@')[1] ?? `sha256:${String(Math.floor(scheduler.nowMs)).padStart(64, '0')}`;
        const image = { id, digest: `${getRepository(name)}@${id}`, declarations: {} };
        scheduler.after(random.pick([1000, 1000, 100_000, 2_500_000]), () =>
          soon(() => done(pull === 'never' ? {} : { image })),
        );
      },
      replaceFiles: (sandbox, files) => {
        if (!lifetime.mayCall()) return;
        for (const { path, data } of files)
          this.sandboxes.get(sandbox)?.process?.files.set(path, data);
        return undefined;
      },
      usage: (identity) => this.usage(identity),
      readOutput: (sandbox, stream, offset, length) => {
        const { output, process } = this.sandboxes.get(sandbox) ?? {};
        const report = stream === 'report' ? process?.program?.readReport() : undefined;
        const bytes = stream === 'report' ? Buffer.from(report ?? '') : output?.[stream];
        if (bytes === undefined) return undefined;
        return { bytes: bytes.slice(offset, offset + length), size: bytes.length };
      },
      openInput: (sandbox, handlers) =>
        lifetime.mayCall()
          ? this.sandboxes.get(sandbox)?.process?.input?.open(delayHandlers(handlers, soon))
          : undefined,
      // Scripts ignore the terminal size.
      resize: () => undefined,
      connect: (_account, target, handlers) => {
        if (!lifetime.mayCall()) return closedPipe;
        // No script serves a connection.
        const program = typeof target === 'number' ? undefined : findLive(target.sandbox)?.program;
        const pipe = program?.connect(lifetime, handlers);
        if (pipe === undefined) soon(() => handlers.closed());
        return pipe ?? closedPipe;
      },
      probe: (_account, { port }, done) => {
        const isOpen = this.running().some(
          ({ listenedMs, spec }) => listenedMs !== undefined && Number(spec.env.PORT0) === port,
        );
        if (lifetime.mayCall()) soon(() => done(isOpen ? {} : { refused: 'ECONNREFUSED' }));
        return { cancel: () => undefined };
      },
      execInTask: ({ sandbox }, handlers) => {
        // A simulated host has no programs other than task scripts, and a worker's readiness check.
        const exitCode = findLive(sandbox)?.program?.isReady ? 0 : 127;
        if (lifetime.mayCall()) soon(() => handlers.ended({ exitCode }));
        return { ...closedPipe, resize: () => undefined, signal: () => undefined };
      },
      probeDirectory: (request, seen) => {
        const { path = '', markerFile } = request;
        const fingerprint = this.directories.get(
          markerFile === undefined ? path : `${path}/${markerFile}`,
        );
        const answer = (waitedMs: number) => {
          const obstacle = findObstacle(this.fault, [request]);
          if (obstacle && waitedMs < (this.fault!.probeTimeoutMs ?? 0))
            scheduler.after(HANG_POLL_MS * 1000, () => answer(waitedMs + HANG_POLL_MS));
          else soon(() => seen(obstacle ? { obstacle } : { fingerprint }));
        };
        answer(0);
      },
      listSandboxes: () => this.listSandboxes(),
      // Scripts use no significant disk space.
      measureSandboxes: (_, measured) => measured(new Map()),
      removeSandbox: (sandbox) => {
        if (lifetime.mayCall()) this.sandboxes.delete(sandbox);
      },
    };
  }

  listSandboxes(): string[] {
    return [...this.sandboxes.keys()].sort();
  }

  private launch(
    spec: LaunchSpec,
    hasHung: boolean,
  ): ProcessIdentity | { readonly failure: string } {
    const { random, scheduler, hostname } = this.options;
    if (random.chance(this.launchFailureChance)) return { failure: 'EAGAIN: fork failed' };
    const entrypoint = spec.container?.kind === 'image' && spec.container.entrypoint;
    const script = readScript(entrypoint ? [entrypoint, ...spec.argv] : spec.argv);
    const pid = this.nextPid++;
    const process: Running = {
      hostname,
      sandbox: spec.sandbox,
      identity: { pid, startedAt: `${this.boot}-${Math.round(scheduler.nowMs)}` },
      spec,
      startedMs: scheduler.nowMs,
      hasHung,
      files: new Map(spec.files?.map(({ path, bytes }) => [path, new TextDecoder().decode(bytes)])),
      isIdle: spec.isRevocable === true,
      trapsTerm: false,
      input: spec.input === undefined ? undefined : new VirtualInput(),
      watchers: [],
    };
    this.sandboxes.set(spec.sandbox, {
      output: { stdout: new Uint8Array(0), stderr: new Uint8Array(0) },
      process,
    });
    this.live.set(pid, process);
    this.byPid.set(pid, process);
    this.cpus.add(process);
    this.options.trace.record(hostname, 'process starts', spec.sandbox);
    this.options.onStart?.(process);
    this.onStarted?.(process);
    if (isWorker(spec))
      process.program = this.startWorker?.(process, (end) => this.finish(process, end));
    else this.runSteps(process, script.steps, 0, script.exitCode);
    return process.identity;
  }

  private setStopped(process: Running, isStopped: boolean): void {
    const { whenContinued = [] } = process;
    process.whenContinued = isStopped ? whenContinued : undefined;
    if (!isStopped) for (const run of whenContinued) run();
  }

  private runSteps(
    process: Running,
    steps: readonly Step[],
    index: number,
    exitCode: number,
  ): void {
    if (process.end !== undefined) return;
    if (process.whenContinued !== undefined) {
      process.whenContinued.push(() => this.runSteps(process, steps, index, exitCode));
      return;
    }
    const { scheduler, random } = this.options;
    const step = steps[index];
    if (step === undefined) {
      scheduler.after(random.between(100, 1000), () =>
        this.finish(process, { kind: 'exited', exitCode }),
      );
      return;
    }
    if (step.kind === 'killSelf') this.finish(process, { kind: 'signalled', signal: 'SIGKILL' });
    if (step.kind === 'notFound')
      this.finish(process, { kind: 'exited', exitCode, notExecuted: true });
    if (step.kind === 'trapTerm') process.trapsTerm = true;
    if (step.kind === 'use') this.cpus.setDemand(process, step.cpus);
    if (step.kind === 'listen') process.listenedMs = scheduler.nowMs;
    if (step.kind === 'echo') this.write(process, new TextEncoder().encode(step.text));
    const ms = step.kind === 'sleep' ? step.ms : 0.1;
    const next = () =>
      void scheduler.after(ms * 1000, () => this.runSteps(process, steps, index + 1, exitCode));
    if (step.kind !== 'cat' || process.input === undefined) next();
    else process.input.read({ take: (bytes) => this.write(process, bytes), ended: next });
  }

  private write(process: Running, more: Uint8Array): void {
    const sandbox = this.sandboxes.get(process.sandbox);
    if (sandbox === undefined) return;
    const output = new Uint8Array(sandbox.output.stdout.length + more.length);
    output.set(sandbox.output.stdout);
    output.set(more, sandbox.output.stdout.length);
    sandbox.output.stdout = output;
  }

  private finish(process: Running, end: ProcessEnd): void {
    if (process.end !== undefined) return;
    process.end = end;
    process.endedMs = this.options.scheduler.nowMs;
    this.live.delete(process.identity.pid);
    this.cpus.remove(process);
    this.options.trace.record(
      process.hostname,
      'process ends',
      `${process.sandbox} ${JSON.stringify(end)}`,
    );
    this.options.onEnd?.(process);
    process.input?.close();
    process.program?.onEnd(end);
    for (const watcher of process.watchers.splice(0)) watcher(end);
  }

  private usage(identity: ProcessIdentity): ProcessUsage | undefined {
    const process = this.live.get(identity.pid);
    if (process === undefined || !isSame(process.identity, identity)) return undefined;
    return {
      cpuSeconds: this.cpus.readSeconds(process),
      memBytes: 8 * 1024 * 1024,
      processes: 1,
    };
  }
}

/** Delivers each callback after a short delay, and none after the agent has died. */
function delayHandlers(handlers: PipeHandlers, soon: (run: () => void) => void): PipeHandlers {
  return {
    data: (bytes) => soon(() => handlers.data(bytes)),
    ended: () => soon(() => handlers.ended()),
    drained: () => soon(() => handlers.drained()),
    closed: () => soon(() => handlers.closed()),
  };
}

const nothing = () => undefined;
const closedPipe: Pipe = {
  waitingBytes: 0,
  write: nothing,
  end: nothing,
  destroy: nothing,
  pause: nothing,
  resume: nothing,
};

function isSame(a: ProcessIdentity, b: ProcessIdentity): boolean {
  return a.pid === b.pid && a.startedAt === b.startedAt;
}
