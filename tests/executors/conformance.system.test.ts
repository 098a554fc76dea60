/**
 * The guarantees that every executor gives a framework, tested on a real cluster whose agent is
 * killed repeatedly. commands.ts tests the further features of the built-in executors (input,
 * terminals, mounts).
 */
import {
  existsSync,
  mkdirSync,
  mkdtempSync,
  readFileSync,
  renameSync,
  rmSync,
  writeFileSync,
} from 'node:fs';
import { unlink } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterAll, afterEach, beforeAll, beforeEach, describe, expect, it } from 'vitest';
import { startCluster, type TestCluster } from '../cluster/harness.ts';
import { subscribeTestFramework, type TestFramework } from '../cluster/test-framework.ts';
import { isLong } from '../long-form.ts';
import { TestEngine } from './engine.ts';
import { eventually, findProcessesWith } from './fixture.ts';
import { kinds } from './kinds.ts';

const WAIT = 'echo ran >>ran; until [ -e go ]; do sleep 0.05; done';
const DAEMON = `(setsid sh -c 'trap "" TERM; touch left; sleep 600' &); until [ -e left ]; do sleep 0.05; done`;

describe('every executor', () => {
  let root: string;
  let engine: TestEngine;
  let cluster: TestCluster;
  let launching: TestFramework;
  const haltFile = () => join(root, 'halt');

  beforeAll(async () => {
    root = mkdtempSync(join(tmpdir(), 'mesozoo-conformance-'));
    engine = await TestEngine.open();
    const env = {
      MESOZOO_DOCKER_SOCKET: engine.socket,
      NODE_OPTIONS: `--import ${import.meta.resolve('./crash-points.ts')}`,
      HALT_FILE: haltFile(),
    };
    cluster = await startCluster({ coords: 1, masters: 1, agents: 1, http: true, env });
  });
  afterAll(async () => {
    await cluster?.stop();
    await engine?.close();
    rmSync(root, { recursive: true, force: true });
  });
  beforeEach(async () => {
    launching = await subscribeTestFramework(cluster);
  });
  afterEach(async () => {
    await eventually(() => findProcessesWith(`CONFORMANCE=${root}`)).toEqual([]);
    await eventually(() => findProcessesWith(`BESIDE=${root}`)).toEqual([]);
    await eventually(() => engine.containers()).toEqual([]);
    expect(cluster.exits).toEqual([]);
  });

  describe.each(kinds)('$name', (kind) => {
    function launch(command: string, id: string = crypto.randomUUID()) {
      const cwd = join(root, id);
      mkdirSync(cwd);
      const env = { CONFORMANCE: root, LINES_OF_TEXT: 'one\ntwo' };
      launching.onOffer(id, (on) =>
        kind.launch(launching.framework, { id, on, command, cwd, env }),
      );
      const read = (name: string) => readFileSync(join(cwd, name), 'utf8');
      return {
        id,
        read,
        release: () => writeFileSync(join(cwd, 'go'), ''),
        runs: async () => {
          await launching.expectStatus(id, { state: 'TASK_RUNNING' });
          await eventually(() => read('ran')).toBe('ran\n');
        },
        exits: (code: number) =>
          launching.expectStatus(id, {
            state: 'TASK_FAILED',
            message: expect.stringContaining(`status ${code}`),
          }),
      };
    }

    it('passes the environment, reports the exit code, and kills daemonized processes', async () => {
      const task = launch(`echo "$LINES_OF_TEXT" >seen; ${DAEMON}; exit 7`);
      await task.exits(7);
      expect(task.read('seen')).toBe('one\ntwo\n');
    });

    it('reports a program that is not executable', async () => {
      await launch('touch text; ./text').exits(126);
    });

    it('recovers the exit code of a task that ended while the agent was down', async () => {
      const task = launch(`${DAEMON}; ${WAIT}; exit 5`);
      await task.runs();
      await cluster.kill('agent-1');
      task.release();
      await eventually(() => findProcessesWith(`CONFORMANCE=${root}`)).toEqual([]);
      cluster.start('agent-1');
      await task.exits(5);
    });

    it('enforces the memory limit of a recovered task, and kills one that ignores SIGTERM', async () => {
      const greedy = launch(`${WAIT}; exec dd if=/dev/zero of=/dev/null bs=400M`);
      await greedy.runs();
      const stubborn = launch(`trap "" TERM; ${DAEMON}; ${WAIT}`);
      await stubborn.runs();
      await cluster.kill('agent-1');
      cluster.start('agent-1');
      await launching.framework.kill(stubborn.id);
      await launching.expectStatus(stubborn.id, { state: 'TASK_KILLED' });
      greedy.release();
      await launching.expectStatus(greedy.id, {
        state: 'TASK_FAILED',
        reason: 'REASON_CONTAINER_LIMITATION_MEMORY',
      });
      if (kind.name !== 'custom') return;
      // A custom executor outlives its tasks, and this one ignores SHUTDOWN too.
      const { agent_id, executor_id } = launching.statuses.get(stubborn.id)!;
      await launching.framework.shutdown({ agent_id: agent_id!, executor_id: executor_id! });
    });

    it('runs a task once, after whichever launch step the agent is killed', {
      timeout: 600_000,
    }, async () => {
      // The other kinds share many steps with a process, so the short form samples theirs.
      const stride = isLong || kind.name === 'process' ? 1 : 3;
      let launches = 0;
      for (let hasHalted = true; hasHalted; launches++) {
        const step = 1 + launches * stride;
        const taskId = crypto.randomUUID();
        const status = () => launching.statuses.get(taskId);
        const hasBegun = () => status() !== undefined && status()?.state !== 'TASK_STARTING';
        writeFileSync(`${haltFile()}.new`, JSON.stringify({ taskId, step }));
        renameSync(`${haltFile()}.new`, haltFile());
        const task = launch(`${WAIT}; exit 3`, taskId);
        await eventually(() => hasBegun() || !existsSync(haltFile())).toBe(true);
        // Either the agent removes the file and halts, or the test removes it.
        hasHalted = await unlink(haltFile()).then(
          () => false,
          () => true,
        );
        if (hasHalted) {
          await cluster.kill('agent-1');
          cluster.start('agent-1');
        }
        await eventually(hasBegun).toBe(true);
        if (kind.name === 'custom' && status()?.state === 'TASK_LOST') {
          // Killed between the checkpoint and the LAUNCH event. As in Mesos, the task is not
          // delivered again, and is reported as lost.
          expect(status()?.reason).toBe('REASON_AGENT_RESTARTED');
          task.release();
          await eventually(() => findProcessesWith(`CONFORMANCE=${root}`)).toEqual([]);
          expect([task.read('ran'), task.read('witness')]).toEqual(['ran\n', '']);
          continue;
        }
        expect(status(), `step ${step}`).toMatchObject({ state: 'TASK_RUNNING' });
        await task.runs();
        if (kind.witness) await eventually(() => task.read('witness')).toBe(kind.witness(taskId));
        task.release();
        await task.exits(3);
        expect(task.read('ran'), `step ${step}`).toBe('ran\n');
        if (kind.witness) expect(task.read('witness'), `step ${step}`).toBe(kind.witness(taskId));
      }
      console.log(`${kind.name}: killed behind each of ${launches - 1} steps`);
      expect(launches).toBeGreaterThan(3);
    });
  });
});
