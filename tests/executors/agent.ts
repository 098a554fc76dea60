/** A minimal agent for executor tests, which runs real processes. */

import { join } from 'node:path';
import type { Launched, ProcessBackedExecutor } from '#actors/agent/executors/contract.ts';
import { processExecutor } from '#actors/agent/executors/process.ts';
import { parseTask } from '#actors/agent/launch/launch-spec.ts';
import type { Handle } from '#actors/agent/model/attempt.ts';
import type { AssignedTask } from '#actors/agent/model/task.ts';
import { type TaskDescription, taskInfo } from '#actors/framework/sdk/task-info.ts';
import type { ExecExit, ExecSpec } from '#actors/ports/exec.ts';
import type { ProcessEnd } from '#actors/ports/processes.ts';
import { Seal } from '#actors/shared/auth/seal.ts';
import { silentLog } from '#actors/testing/silent-log.ts';
import type { AttemptId } from '#protocol/core/ids.ts';
import { NOTHING } from '#protocol/resources/resources.ts';
import { CgroupManager } from '#runtime/agent/cgroups/cgroup-manager.ts';
import { ContainerProcesses } from '#runtime/agent/containers/container-processes.ts';
import type { ContainerOptions } from '#runtime/agent/containers/docker/engine-setup.ts';
import { getWorkDirectory } from '#runtime/agent/sandbox/layout.ts';

const seal = new Seal('system:secret');
export const RESOURCES = { ...NOTHING, cpus: 1, mem: 128 };
export type TaskOverrides = Partial<TaskDescription>;

export interface AgentSettings extends ContainerOptions {
  readonly data: string;
}

export interface Running {
  readonly task: AssignedTask;
  readonly handle: Handle;
  readonly ended: Promise<ProcessEnd>;
}

export function createTask(overrides: TaskOverrides): AssignedTask {
  const attemptId = `${crypto.randomUUID().slice(0, 8)}.1` as AttemptId;
  const on = { agent_id: { value: 'agent' } };
  const info = parseTask(taskInfo({ id: attemptId, on, resources: RESOURCES, ...overrides }), seal);
  if ('error' in info) throw new Error(info.error);
  return { attemptId, info, executor: 'process' };
}

export class TestAgent {
  readonly settings: AgentSettings;
  processes!: ContainerProcesses;
  executor!: ProcessBackedExecutor;

  constructor(settings: AgentSettings) {
    this.settings = settings;
    this.open();
  }

  /** Call again after `processes.close()` to simulate an agent restart. */
  open(): void {
    const { settings } = this;
    this.processes = new ContainerProcesses(
      join(settings.data, 'sandboxes'),
      silentLog,
      new CgroupManager(settings),
      settings,
    );
    this.executor = processExecutor(this.processes, { hostname: 'host-1' }, seal);
  }

  close(): void {
    this.processes.close();
  }

  launch(task: AssignedTask): Promise<Launched> {
    return new Promise((done) => this.executor.launch(task, done));
  }

  async start(task: AssignedTask): Promise<Running> {
    const handle = await this.launch(task);
    if ('failure' in handle) throw new Error(String(handle.failure));
    return this.adopt({ task, handle });
  }

  adopt({ task, handle: saved }: Omit<Running, 'ended'>): Running {
    const handle = JSON.parse(JSON.stringify(saved));
    const ended = new Promise<ProcessEnd>((end) =>
      this.executor.watch(task.attemptId, handle, end),
    );
    return { task, handle, ended };
  }

  /** Runs a task to completion. */
  async run(task: AssignedTask) {
    const end = await (await this.start(task)).ended;
    return { ...end, stdout: this.output(task), stderr: this.output(task, 'stderr') };
  }

  exec({ task, handle }: Running, line: string, more: Partial<ExecSpec> = {}) {
    const output = { stdout: '', stderr: '' };
    const { promise: ended, resolve } = Promise.withResolvers<ExecExit>();
    const command = this.executor.execInTask!(
      task,
      handle,
      { argv: ['sh', '-c', line], env: {}, ...more },
      {
        output: (stream, bytes) => {
          output[stream] += Buffer.from(bytes).toString();
        },
        drained: () => undefined,
        ended: resolve,
      },
    );
    return { command, output, ended };
  }

  output({ attemptId }: AssignedTask, stream: 'stdout' | 'stderr' = 'stdout'): string {
    const read = this.processes.readOutput(attemptId, stream, 0, 2 ** 22);
    return Buffer.from(read?.bytes ?? []).toString();
  }

  /** Returns the path of a file in the task's sandbox. */
  getPath({ attemptId }: AssignedTask, name: string): string {
    return join(getWorkDirectory(join(this.settings.data, 'sandboxes', attemptId)), name);
  }

  async removeOrphans(): Promise<void> {
    await this.processes.probeEngine();
    await this.processes.removeOrphans();
  }
}
