/**
 * A promise-based fixture for the Processes port, with real cgroups and a temporary directory. It
 * does not use Vitest, because it also runs in the test kernel.
 */
import { chmodSync, mkdtempSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { setTimeout as pause } from 'node:timers/promises';
import type { LaunchSpec, ProcessEnd, ProcessIdentity } from '#actors/ports/processes.ts';
import { silentLog } from '#actors/testing/silent-log.ts';
import { CgroupManager, type CgroupOptions } from '#runtime/agent/cgroups/cgroup-manager.ts';
import { LinuxProcesses } from '#runtime/agent/processes/processes.ts';
import { getWorkDirectory } from '#runtime/agent/sandbox/layout.ts';

/** A shell line that waits for the file `go`, and does not outlive its fixture. */
export const AWAIT_GO = 'until [ -e go ] || [ ! -e stdout ]; do sleep 0.05; done';

export class ProcessFixture {
  readonly data = mkdtempSync(join(tmpdir(), 'mesozoo-limits-'));
  readonly options: Omit<CgroupOptions, 'data'>;
  cgroups!: CgroupManager;
  processes!: LinuxProcesses;
  private readonly launched: ProcessIdentity[] = [];
  private launches = 0;

  constructor(options: ProcessFixture['options'] = {}) {
    this.options = options;
    chmodSync(this.data, 0o711);
    this.restart();
  }

  /** Simulates an agent restart. */
  restart(options = this.options): void {
    this.processes?.close();
    this.cgroups = new CgroupManager({ ...options, data: this.data });
    this.processes = new LinuxProcesses(join(this.data, 'sandboxes'), silentLog, this.cgroups);
    if (this.cgroups.findIdleObstacle(1) === undefined) this.processes.enableLending();
  }

  /** Rejects with the LaunchFailure. */
  async start(command: string, more: Partial<LaunchSpec> = {}) {
    const { sandbox = `task.${++this.launches}` } = more;
    const spec = {
      argv: ['/bin/sh', '-c', command],
      env: { PATH: '/usr/bin:/bin' },
      ...more,
      sandbox,
    };
    const identity = await new Promise<ProcessIdentity>((done, fail) =>
      this.processes.launch(spec, (result) => ('failure' in result ? fail(result) : done(result))),
    );
    this.launched.push(identity);
    const file = (name: string) =>
      join(getWorkDirectory(join(this.data, 'sandboxes', sandbox)), name);
    const output = () => readFileSync(file('stdout'), 'utf8');
    return {
      sandbox,
      identity,
      output,
      go: () => writeFileSync(file('go'), ''),
      end: () => new Promise<ProcessEnd>((done) => this.processes.watch(sandbox, identity, done)),
      firstLine: () => until(() => output().includes('\n')).then(() => output().split('\n')[0]!),
    };
  }

  async run(command: string, more: Partial<LaunchSpec> = {}) {
    const task = await this.start(command, more);
    const end = (await task.end()) as Extract<ProcessEnd, { kind: 'exited' }>;
    return { ...end, output: task.output() };
  }

  /** Runs `command` inside a running task, as a health check does. Resolves with its stdout. */
  exec(sandbox: string, command: string): Promise<string> {
    const spec = { sandbox, argv: ['/bin/sh', '-c', command], env: { PATH: '/usr/bin:/bin' } };
    let output = '';
    return new Promise((done) =>
      this.processes.execInTask(
        { ...spec, input: 'stream' },
        {
          output: (stream, bytes) => {
            if (stream === 'stdout') output += Buffer.from(bytes);
          },
          drained: () => undefined,
          ended: () => done(output),
        },
      ),
    );
  }

  /** Resolves only when no cgroup is left. */
  async close(): Promise<void> {
    for (const identity of this.launched) this.processes.signal(identity, 'SIGKILL');
    await until(() => this.cgroups.listAndPrune().size === 0);
    this.processes.close();
    rmSync(this.data, { recursive: true, force: true, maxRetries: 5 });
  }
}

export async function until(condition: () => unknown): Promise<void> {
  while (!condition()) await pause(10);
}
