/** As much of an agent as its executors need, over real processes. */

import { join } from 'node:path';
import type { Launched, ProcessBackedExecutor } from '../../actors/agent/executors/contract.ts';
import { processExecutor } from '../../actors/agent/executors/process.ts';
import { parseTask } from '../../actors/agent/launch/launch-spec.ts';
import type { Handle } from '../../actors/agent/model/attempt.ts';
import type { AssignedTask } from '../../actors/agent/model/task.ts';
import { type TaskDescription, taskInfo } from '../../actors/framework/sdk/task-info.ts';
import type { ExecExit, ExecSpec } from '../../actors/ports/exec.ts';
import type { ProcessEnd } from '../../actors/ports/processes.ts';
import { Seal } from '../../actors/shared/auth/seal.ts';
import { silentLog } from '../../actors/testing/silent-log.ts';
import type { AttemptId } from '../../protocol/core/ids.ts';
import { NOTHING } from '../../protocol/resources/resources.ts';
import { Cgroups } from '../../runtime/agent/cgroups/cgroups.ts';
import {
  ContainedProcesses,
  type ContainerOptions,
} from '../../runtime/agent/containers/contained-processes.ts';

const seal = new Seal('system:secret');
export const RESOURCES = { ...NOTHING, cpus: 1, mem: 128 };
export type Wish = Partial<TaskDescription>;

export interface AgentSettings extends ContainerOptions {
  readonly data: string;
}

export interface Running {
  readonly task: AssignedTask;
  readonly handle: Handle;
  readonly ended: Promise<ProcessEnd>;
}

export function taskOf(wish: Wish): AssignedTask {
  const attemptId = `${crypto.randomUUID().slice(0, 8)}.1` as AttemptId;
  const on = { agent_id: { value: 'agent' } };
  const info = parseTask(taskInfo({ id: attemptId, on, resources: RESOURCES, ...wish }), seal);
  if ('error' in info) throw new Error(info.error);
  return { attemptId, info, executor: 'process' };
}

export class TestAgent {
  readonly settings: AgentSettings;
  processes!: ContainedProcesses;
  executor!: ProcessBackedExecutor;

  constructor(settings: AgentSettings) {
    this.settings = settings;
    this.open();
  }

  /** Again after `processes.close()`: it knows nothing then. */
  open(): void {
    const { settings } = this;
    this.processes = new ContainedProcesses(
      join(settings.data, 'sandboxes'),
      silentLog,
      new Cgroups(settings),
      settings,
    );
    this.executor = processExecutor(this.processes, 'host-1', seal);
  }

  /** For good. */
  close(): void {
    this.processes.close();
  }

  launch(task: AssignedTask): Promise<Launched> {
    return new Promise((answer) => this.executor.launch(task, answer));
  }

  async start(task: AssignedTask): Promise<Running> {
    const handle = await this.launch(task);
    if ('failure' in handle) throw new Error(String(handle.failure));
    return this.adopt({ task, handle });
  }

  adopt({ task, handle: kept }: Omit<Running, 'ended'>): Running {
    const handle = JSON.parse(JSON.stringify(kept));
    const ended = new Promise<ProcessEnd>((end) =>
      this.executor.watch(task.attemptId, handle, end),
    );
    return { task, handle, ended };
  }

  /** To its end. */
  async run(task: AssignedTask) {
    const end = await (await this.start(task)).ended;
    return { ...end, stdout: this.output(task), stderr: this.output(task, 'stderr') };
  }

  inside({ task, handle }: Running, line: string, more: Partial<ExecSpec> = {}) {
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

  /** Of a file in its sandbox. */
  pathOf({ attemptId }: AssignedTask, name: string): string {
    return join(this.settings.data, 'sandboxes', attemptId, 'work', name);
  }

  async removeOrphans(): Promise<void> {
    await this.processes.containerAbilities();
    await this.processes.removeOrphans();
  }
}
