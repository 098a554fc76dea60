/** The fixture of an executor test: an agent, a temporary directory, and helpers for waiting. */
import {
  chmodSync,
  chownSync,
  mkdirSync,
  mkdtempSync,
  readFileSync,
  rmSync,
  writeFileSync,
} from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterEach, beforeEach, expect, vi } from 'vitest';
import type { AssignedTask } from '#actors/agent/model/task.ts';
import { isGone, readAllStats, readEnvironment } from '#runtime/agent/linux/proc.ts';
import { createTask, type Running, type TaskOverrides, TestAgent } from './agent.ts';
import type { TestEngine } from './engine.ts';

export const NOBODY = 65_534;
/** A shell line that prints "ready" and waits for `release`. */
export const WAIT = 'echo ready; while [ ! -e "$MESOS_SANDBOX/go" ]; do sleep 0.05 || exit; done';

vi.setConfig({ testTimeout: 180_000, hookTimeout: 180_000 });

export const eventually = <Value>(look: () => Value) => expect.poll(look, { timeout: 60_000 });

export class ExecutorFixture {
  agent!: TestAgent;
  /** Owned by the account `nobody`. */
  directory!: string;
  /** Owned by root. */
  rootDirectory!: string;
  private readonly common: TaskOverrides;

  /** `common` applies to every task. */
  constructor(common: TaskOverrides, engine?: () => TestEngine) {
    this.common = common;
    let root: string;
    beforeEach(() => {
      root = mkdtempSync(join(tmpdir(), 'mesozoo-executor-'));
      [this.directory, this.rootDirectory] = [join(root, 'directory'), join(root, 'of-root')];
      for (const path of [root, this.directory, this.rootDirectory]) {
        mkdirSync(path, { recursive: true });
        chmodSync(path, 0o755);
      }
      chownSync(this.directory, NOBODY, NOBODY);
      this.agent = new TestAgent({
        data: root,
        dockerSocket: engine?.().socket ?? 'off',
      });
    });
    afterEach(async () => {
      try {
        if (engine !== undefined) await eventually(() => engine().containers()).toEqual([]);
      } finally {
        this.agent.close();
        rmSync(root, { recursive: true, force: true, maxRetries: 5 });
      }
    });
  }

  task(command: string | undefined, overrides: TaskOverrides = {}): AssignedTask {
    return createTask({ ...this.common, command, ...overrides });
  }

  run(command: string | undefined, overrides: TaskOverrides = {}) {
    return this.agent.run(this.task(command, overrides));
  }

  /** Starts a task and waits until it prints "ready". */
  async start(command: string, overrides: TaskOverrides = {}): Promise<Running> {
    const running = await this.agent.start(this.task(command, overrides));
    await eventually(() => this.agent.output(running.task)).toContain('ready');
    return running;
  }

  release({ task }: Running): void {
    writeFileSync(this.agent.getPath(task, 'go'), '');
  }

  /** Reads a file in `directory`. */
  read(name: string): string {
    return readFileSync(join(this.directory, name), 'utf8');
  }
}

/** Lists the processes that have `variable` in their environment. */
export function findProcessesWith(variable: string): number[] {
  return readAllStats()
    .filter((one) => !isGone(one) && readEnvironment(one.pid)?.includes(`${variable}\0`))
    .map(({ pid }) => pid);
}

export function findTaskProcesses({ task }: Pick<Running, 'task'>): number[] {
  return findProcessesWith(`MESOZOO_ATTEMPT_ID=${task.attemptId}`);
}
