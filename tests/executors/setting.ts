/** What each test of an executor has: an agent and a directory of its own, and ways to wait. */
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
import type { AssignedTask } from '../../actors/agent/model/task.ts';
import { allStats, isGone, readEnvironment } from '../../runtime/agent/processes/linux/proc.ts';
import { type Running, TestAgent, taskOf, type Wish } from './agent.ts';
import type { TestEngine } from './engine.ts';

export const NOBODY = 65_534;
/** For a command: it says "ready", and goes on after `release`. */
export const WAIT = 'echo ready; while [ ! -e "$MESOS_SANDBOX/go" ]; do sleep 0.05 || exit; done';

vi.setConfig({ testTimeout: 180_000, hookTimeout: 180_000 });

export const soon = <Value>(look: () => Value) => expect.poll(look, { timeout: 60_000 });

export class Setting {
  agent!: TestAgent;
  /** Of the account nobody. */
  directory!: string;
  /** Of root, and listed for all to read. */
  listed!: string;
  private readonly common: Wish;

  /** `common` is in every task. */
  constructor(common: Wish, engine?: () => TestEngine) {
    this.common = common;
    let root: string;
    beforeEach(() => {
      root = mkdtempSync(join(tmpdir(), 'mesozoo-executor-'));
      [this.directory, this.listed] = [join(root, 'directory'), join(root, 'listed')];
      for (const path of [root, this.directory, this.listed]) {
        mkdirSync(path, { recursive: true });
        chmodSync(path, 0o755);
      }
      chownSync(this.directory, NOBODY, NOBODY);
      this.agent = new TestAgent({
        data: root,
        dockerSocket: engine?.().socket ?? 'off',
        containerMounts: [{ path: this.listed, readOnly: true }],
      });
    });
    afterEach(async () => {
      try {
        if (engine !== undefined) await soon(() => engine().containers()).toEqual([]);
      } finally {
        this.agent.close();
        rmSync(root, { recursive: true, force: true, maxRetries: 5 });
      }
    });
  }

  task(command: string | undefined, wish: Wish = {}): AssignedTask {
    return taskOf({ ...this.common, command, ...wish });
  }

  run(command: string | undefined, wish: Wish = {}) {
    return this.agent.run(this.task(command, wish));
  }

  /** Until it has said "ready". */
  async start(command: string, wish: Wish = {}): Promise<Running> {
    const running = await this.agent.start(this.task(command, wish));
    await soon(() => this.agent.output(running.task)).toContain('ready');
    return running;
  }

  release({ task }: Running): void {
    writeFileSync(this.agent.pathOf(task, 'go'), '');
  }

  /** Of a file in `directory`. */
  read(name: string): string {
    return readFileSync(join(this.directory, name), 'utf8');
  }
}

/** All that have it in their environment. */
export function processesWith(variable: string): number[] {
  return allStats()
    .filter((one) => !isGone(one) && readEnvironment(one.pid)?.includes(`${variable}\0`))
    .map(({ pid }) => pid);
}

export function processesOf({ task }: Pick<Running, 'task'>): number[] {
  return processesWith(`MESOZOO_ATTEMPT_ID=${task.attemptId}`);
}
