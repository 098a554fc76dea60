/** A fake Processes port whose processes the test controls. */

import type { TerminalSize } from '#protocol/agents/attachment.ts';
import type { Obstacle } from '#protocol/agents/prerequisites.ts';
import type { AccountId } from '#protocol/auth/accounts.ts';
import type { ImageRequest, ImageResult } from '#protocol/services/spec/images.ts';
import type { OutputName } from '#protocol/tasks/spec/process-settings.ts';
import type { TaskSignal } from '#protocol/tasks/spec/signals.ts';
import type { ExecHandlers, ProbeResult, ProbeTarget } from '../../ports/exec.ts';
import type { Lending } from '../../ports/lending.ts';
import type {
  LaunchSpec,
  Pipe,
  PipeHandlers,
  ProcessEnd,
  Processes,
  ProcessIdentity,
  ProcessUsage,
} from '../../ports/processes.ts';
import type { FakeClock } from '../../testing/fake-clock.ts';
import { FakeEngine } from '../../testing/fake-engine.ts';
import { FakeExec } from './fake-exec.ts';

interface FakeProcess {
  readonly spec: LaunchSpec;
  readonly identity: ProcessIdentity;
  end?: ProcessEnd;
  watcher?: (end: ProcessEnd) => void;
  readonly signals: string[];
}

/** Records what is written. The test plays the other side through `handlers`. */
export class FakePipe implements Pipe {
  written = '';
  waitingBytes = 0;
  state: 'open' | 'ended' | 'destroyed' = 'open';
  isPaused = false;
  readonly handlers: PipeHandlers;

  constructor(handlers: PipeHandlers) {
    this.handlers = handlers;
  }

  write(bytes: Uint8Array): void {
    this.written += Buffer.from(bytes).toString('latin1');
  }

  end(): void {
    this.state = 'ended';
  }

  destroy(): void {
    if (this.state === 'open') this.state = 'destroyed';
  }

  pause(): void {
    this.isPaused = true;
  }

  resume(): void {
    this.isPaused = false;
  }
}

/** Processes survive a crash of the agent; their watchers do not. */
export class FakeProcesses implements Processes {
  readonly engine = new FakeEngine();
  readonly launches: LaunchSpec[] = [];
  readonly all = new Map<string, FakeProcess>();
  readonly sandboxBytes = new Map<string, number>();
  readonly removed: string[] = [];
  readonly outputs = new Map<string, Uint8Array>();
  /** Directory fingerprints, keyed by the path of the directory or of a marker file in it. */
  readonly directories = new Map<string, string>();
  obstacle: Obstacle | undefined;
  launchMs = 1;
  lending: Lending | undefined;
  /** The launch failure for each sandbox. */
  readonly failures = new Map<string, string>();
  /** The latest pipe of each name: the sandbox for stdin, `port 80` for a connection. */
  readonly pipes = new Map<string, FakePipe>();
  /** The terminal sizes that were set, such as `80x24`. */
  readonly sizes: string[] = [];
  readonly execs: FakeExec[] = [];
  readonly probes: ProbeTarget[] = [];
  onProbe: (target: ProbeTarget) => ProbeResult | undefined = () => ({});
  usages = new Map<string, ProcessUsage>();
  /** The effect of a signal. By default it kills the process. */
  onSignal: (process: FakeProcess, signal: TaskSignal) => void = (process, signal) =>
    this.end(process.spec.sandbox, { kind: 'signalled', signal });
  private readonly notes = new Map<string, string>();
  readonly stopNotes = {
    write: (sandbox: string, cause: string) => void this.notes.set(sandbox, cause),
    read: (sandbox: string) => this.notes.get(sandbox),
  };
  private readonly clock: FakeClock;

  constructor(clock: FakeClock) {
    this.clock = clock;
  }

  launch(
    spec: LaunchSpec,
    started: (result: ProcessIdentity | { readonly failure: string }) => void,
  ): void {
    this.launches.push(spec);
    const failure = this.failures.get(spec.sandbox);
    if (failure !== undefined) {
      this.clock.soon(() => started({ failure }));
      return;
    }
    const identity = { pid: 100 + this.launches.length, startedAt: `${this.clock.monotonicMs()}` };
    this.all.set(spec.sandbox, { spec, identity, signals: [] });
    this.clock.after(this.launchMs, () => started(identity));
  }

  watch(sandbox: string, _identity: ProcessIdentity, ended: (end: ProcessEnd) => void): void {
    const process = this.all.get(sandbox);
    if (process === undefined) this.clock.soon(() => ended({ kind: 'vanished' }));
    else {
      process.watcher = ended;
      const { end } = process;
      if (end !== undefined) this.clock.soon(() => ended(end));
    }
  }

  execInTask(spec: LaunchSpec, handlers: ExecHandlers): FakeExec {
    this.execs.push(new FakeExec(spec, handlers));
    return this.execs.at(-1)!;
  }

  probe(_account: AccountId | undefined, target: ProbeTarget, done: (result: ProbeResult) => void) {
    this.probes.push(target);
    return this.clock.after(1, () => {
      const result = this.onProbe(target);
      if (result !== undefined) done(result);
    });
  }

  find(sandbox: string): ProcessIdentity | undefined {
    return this.all.get(sandbox)?.identity;
  }

  signal(identity: ProcessIdentity, signal: TaskSignal): void {
    for (const process of this.all.values()) {
      if (process.identity.pid !== identity.pid || process.end !== undefined) continue;
      process.signals.push(signal);
      this.onSignal(process, signal);
    }
  }

  usage(identity: ProcessIdentity): ProcessUsage | undefined {
    for (const process of this.all.values())
      if (process.identity.pid === identity.pid && process.end === undefined)
        return (
          this.usages.get(process.spec.sandbox) ?? { cpuSeconds: 0, memBytes: 0, processes: 1 }
        );
    return undefined;
  }

  readOutput(sandbox: string, stream: OutputName, offset: number, length: number) {
    const content = this.outputs.get(`${sandbox}/${stream}`);
    if (content === undefined) return undefined;
    return { bytes: content.slice(offset, offset + length), size: content.length };
  }

  openInput(sandbox: string, handlers: PipeHandlers): Pipe | undefined {
    if (this.pipes.has(sandbox)) return undefined;
    return this.pipe(sandbox, handlers);
  }

  resize(_identity: ProcessIdentity, { columns, rows }: TerminalSize): void {
    this.sizes.push(`${columns}x${rows}`);
  }

  connect(...[, target, handlers]: Parameters<Processes['connect']>): Pipe {
    const name = typeof target === 'number' ? `port ${target}` : `${target.sandbox}/${target.name}`;
    return this.pipe(name, handlers);
  }

  private pipe(name: string, handlers: PipeHandlers): FakePipe {
    const pipe = new FakePipe(handlers);
    this.pipes.set(name, pipe);
    return pipe;
  }

  fetchImage(request: ImageRequest, done: (result: ImageResult) => void): void {
    const result = this.engine.fetch(request);
    if (result !== undefined) done(result);
  }

  probeDirectory(
    ...[{ path = '', markerFile }, seen]: Parameters<Processes['probeDirectory']>
  ): void {
    const fingerprint = this.directories.get(
      markerFile === undefined ? path : `${path}/${markerFile}`,
    );
    this.clock.soon(() => seen({ fingerprint, obstacle: this.obstacle }));
  }

  listSandboxes(): readonly string[] {
    return [...this.all.keys()];
  }

  measureSandboxes(_: readonly string[], measured: (bytes: Map<string, number>) => void): void {
    this.clock.soon(() => measured(this.sandboxBytes));
  }

  removeSandbox(sandbox: string): void {
    this.removed.push(sandbox);
    this.all.delete(sandbox);
  }

  end(sandbox: string, end: ProcessEnd): void {
    const process = this.all.get(sandbox);
    if (process === undefined || process.end !== undefined) return;
    process.end = end;
    const { watcher } = process;
    if (watcher !== undefined) this.clock.soon(() => watcher(end));
  }

  write(sandbox: string, stream: OutputName, text: string | Uint8Array): void {
    const name = `${sandbox}/${stream}`;
    this.outputs.set(
      name,
      Buffer.concat(
        [this.outputs.get(name) ?? [], Buffer.from(text)].map((part) => Buffer.from(part)),
      ),
    );
  }

  agentCrashed(): void {
    for (const process of this.all.values()) process.watcher = undefined;
  }

  running(): string[] {
    return [...this.all.values()]
      .filter((process) => process.end === undefined)
      .map((process) => process.spec.sandbox);
  }
}
