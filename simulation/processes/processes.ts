/**
 * The virtual processes of one machine. They outlive the agent that started them, leave a record of their end for the
 * next one, and vanish with the machine. What runs is the truth that checkers compare everything else with.
 */
import type {
  LaunchSpec,
  Pipe,
  PipeHandlers,
  ProcessEnd,
  Processes as ProcessesPort,
  ProcessIdentity,
  ProcessUsage,
} from '../../actors/ports/processes.ts';
import type { Life } from '../life.ts';
import type { SeededRandom } from '../random.ts';
import type { Scheduler } from '../scheduler.ts';
import type { Trace } from '../trace.ts';
import { VirtualInput } from './input.ts';
import { readScript, type Step } from './script.ts';

export interface VirtualProcess {
  readonly machine: string;
  readonly sandbox: string;
  readonly identity: ProcessIdentity;
  readonly spec: LaunchSpec;
  readonly startedMs: number;
  end?: ProcessEnd;
  endedMs?: number;
}

interface Running extends VirtualProcess {
  trapsTerm: boolean;
  /** Where it was launched with one. */
  readonly input: VirtualInput | undefined;
  readonly watchers: ((end: ProcessEnd) => void)[];
}

interface Sandbox {
  readonly output: Record<'stdout' | 'stderr', Uint8Array>;
  process: Running | undefined;
}

export interface MachineProcessesOptions {
  readonly machine: string;
  readonly scheduler: Scheduler;
  readonly random: SeededRandom;
  readonly trace: Trace;
  /** The truth, as it happens. */
  readonly onStart?: (process: VirtualProcess) => void;
  readonly onEnd?: (process: VirtualProcess) => void;
}

export class MachineProcesses {
  /** Of launches that fail although nothing is wrong with the request. */
  launchFailureChance = 0;
  /** Prints of the machine's directories, by their paths and those of the marks in them. */
  readonly directories = new Map<string, string>();
  private readonly options: MachineProcessesOptions;
  private readonly sandboxes = new Map<string, Sandbox>();
  private readonly live = new Map<number, Running>();
  private nextPid = 100;
  private boot = 1;

  constructor(options: MachineProcessesOptions) {
    this.options = options;
  }

  running(): readonly VirtualProcess[] {
    return [...this.live.values()];
  }

  /** Power off: every process is gone without a record; the sandboxes' files stay. */
  crashMachine(): void {
    this.boot++;
    for (const process of [...this.live.values()]) this.finish(process, { kind: 'vanished' });
  }

  attach(life: Life): ProcessesPort {
    const { scheduler, random } = this.options;
    const soon = (run: () => void) =>
      scheduler.after(random.between(100, 2000), () => life.input(run));
    return {
      launch: (spec, started) => {
        if (!life.mayCall()) return;
        // The fork may happen although the agent dies before it hears of it.
        scheduler.after(random.between(100, 5000), () => {
          if (!life.isAlive && random.chance(0.5)) return;
          const result = this.launch(spec);
          soon(() => started(result));
        });
      },
      watch: (sandbox, identity, ended) => {
        if (!life.mayCall()) return;
        const process = this.sandboxes.get(sandbox)?.process;
        if (process === undefined || !isSame(process.identity, identity))
          soon(() => ended({ kind: 'vanished' }));
        else if (process.end !== undefined) {
          const { end } = process;
          soon(() => ended(end));
        } else process.watchers.push((end) => soon(() => ended(end)));
      },
      find: (sandbox) => this.sandboxes.get(sandbox)?.process?.identity,
      signal: (identity, signal) => {
        if (!life.mayCall()) return;
        const process = this.live.get(identity.pid);
        if (process === undefined || !isSame(process.identity, identity)) return;
        if (signal === 'SIGTERM' && process.trapsTerm) return;
        scheduler.after(random.between(100, 3000), () =>
          this.finish(process, { kind: 'signalled', signal }),
        );
      },
      usage: (identity) => this.usage(identity),
      readOutput: (sandbox, stream, offset, length) => {
        const bytes = this.sandboxes.get(sandbox)?.output[stream];
        if (bytes === undefined) return undefined;
        return { bytes: bytes.slice(offset, offset + length), size: bytes.length };
      },
      openInput: (sandbox, handlers) =>
        life.mayCall()
          ? this.sandboxes.get(sandbox)?.process?.input?.open(heardBy(handlers, soon))
          : undefined,
      // Its size is nothing that a script looks at.
      resize: () => undefined,
      connect: (_port, handlers) => {
        // No script listens on a port.
        if (life.mayCall()) soon(() => handlers.closed());
        return closedPipe;
      },
      probe: (_target, done) => {
        if (life.mayCall()) soon(() => done({ refused: 'ECONNREFUSED' }));
        return { cancel: () => undefined };
      },
      execInTask: (_spec, handlers) => {
        // A virtual machine has no programs beside its scripts.
        if (life.mayCall()) soon(() => handlers.ended({ exitCode: 127 }));
        return { ...closedPipe, resize: () => undefined, signal: () => undefined };
      },
      probeDirectory: ({ path, mark }, seen) => {
        const print = this.directories.get(mark === undefined ? path : `${path}/${mark}`);
        soon(() => seen({ print }));
      },
      listSandboxes: () => [...this.sandboxes.keys()].sort(),
      // Scripts write next to nothing.
      measureSandboxes: (_, measured) => measured(new Map()),
      removeSandbox: (sandbox) => {
        if (life.mayCall()) this.sandboxes.delete(sandbox);
      },
    };
  }

  private launch(spec: LaunchSpec): ProcessIdentity | { readonly failure: string } {
    const { random, scheduler, machine } = this.options;
    if (random.chance(this.launchFailureChance)) return { failure: 'EAGAIN: fork failed' };
    const script = readScript(spec.argv);
    const pid = this.nextPid++;
    const process: Running = {
      machine,
      sandbox: spec.sandbox,
      identity: { pid, startedAt: `${this.boot}-${Math.round(scheduler.nowMs)}` },
      spec,
      startedMs: scheduler.nowMs,
      trapsTerm: false,
      input: spec.input === undefined ? undefined : new VirtualInput(),
      watchers: [],
    };
    this.sandboxes.set(spec.sandbox, {
      output: { stdout: new Uint8Array(0), stderr: new Uint8Array(0) },
      process,
    });
    this.live.set(pid, process);
    this.options.trace.record(machine, 'process starts', spec.sandbox);
    this.options.onStart?.(process);
    this.carryOut(process, script.steps, 0, script.exitCode);
    return process.identity;
  }

  private carryOut(
    process: Running,
    steps: readonly Step[],
    index: number,
    exitCode: number,
  ): void {
    if (process.end !== undefined) return;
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
    if (step.kind === 'echo') this.write(process, new TextEncoder().encode(step.text));
    const ms = step.kind === 'sleep' ? step.ms : 0.1;
    const next = () =>
      void scheduler.after(ms * 1000, () => this.carryOut(process, steps, index + 1, exitCode));
    if (step.kind !== 'cat' || process.input === undefined) next();
    else process.input.read({ take: (bytes) => this.write(process, bytes), ended: next });
  }

  private write(process: Running, more: Uint8Array): void {
    const sandbox = this.sandboxes.get(process.sandbox);
    if (sandbox === undefined) return;
    const whole = new Uint8Array(sandbox.output.stdout.length + more.length);
    whole.set(sandbox.output.stdout);
    whole.set(more, sandbox.output.stdout.length);
    sandbox.output.stdout = whole;
  }

  private finish(process: Running, end: ProcessEnd): void {
    if (process.end !== undefined) return;
    process.end = end;
    process.endedMs = this.options.scheduler.nowMs;
    this.live.delete(process.identity.pid);
    this.options.trace.record(
      process.machine,
      'process ends',
      `${process.sandbox} ${JSON.stringify(end)}`,
    );
    this.options.onEnd?.(process);
    process.input?.close();
    for (const watcher of process.watchers.splice(0)) watcher(end);
  }

  private usage(identity: ProcessIdentity): ProcessUsage | undefined {
    const process = this.live.get(identity.pid);
    if (process === undefined || !isSame(process.identity, identity)) return undefined;
    return {
      cpuSeconds: ((this.options.scheduler.nowMs - process.startedMs) / 1000) * 0.05,
      memBytes: 8 * 1024 * 1024,
      processes: 1,
    };
  }
}

/** An agent hears of everything a moment later, and of nothing after its death. */
function heardBy(handlers: PipeHandlers, soon: (run: () => void) => void): PipeHandlers {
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
