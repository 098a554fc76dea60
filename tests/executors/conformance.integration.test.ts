/**
 * What a framework may rely on with every executor, on a real cluster whose agent is killed again and again. Those that
 * run a task's command themselves can do more (input, terminals, mounts): commands.ts.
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
import { type Launching, subscribed } from '../cluster/launching.ts';
import { TestEngine } from './engine.ts';
import { kinds } from './kinds.ts';
import { ensurePrograms } from './programs.ts';
import { processesWith, soon } from './setting.ts';

const WAIT = 'echo ran >>ran; until [ -e go ]; do sleep 0.05; done';
const DAEMON = `(setsid sh -c 'trap "" TERM; touch left; sleep 600' &); until [ -e left ]; do sleep 0.05; done`;

describe.skipIf(await ensurePrograms())('every executor', () => {
  let root: string;
  let engine: TestEngine;
  let cluster: TestCluster;
  let launching: Launching;
  const haltFile = () => join(root, 'halt');

  beforeAll(async () => {
    root = mkdtempSync(join(tmpdir(), 'mesozoo-conformance-'));
    engine = await TestEngine.open();
    const env = {
      MESOZOO_DOCKER_SOCKET: engine.socket,
      NODE_OPTIONS: `--import ${import.meta.resolve('./halting.ts')}`,
      HALT_FILE: haltFile(),
    };
    cluster = await startCluster({ coords: 1, masters: 1, agents: 1, pages: true, env });
  });
  afterAll(async () => {
    await cluster?.stop();
    await engine?.close();
    rmSync(root, { recursive: true, force: true });
  });
  beforeEach(async () => {
    launching = await subscribed(cluster);
  });
  afterEach(async () => {
    await soon(() => processesWith(`CONFORMANCE=${root}`)).toEqual([]);
    await soon(() => processesWith(`BESIDE=${root}`)).toEqual([]);
    await soon(() => engine.containers()).toEqual([]);
    expect(cluster.deaths).toEqual([]);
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
          await launching.reaches(id, { state: 'TASK_RUNNING' });
          await soon(() => read('ran')).toBe('ran\n');
        },
        exits: (code: number) =>
          launching.reaches(id, {
            state: 'TASK_FAILED',
            message: expect.stringContaining(`status ${code}`),
          }),
      };
    }

    it('gives the environment, tells the exit code, and ends what has left the session', async () => {
      const task = launch(`echo "$LINES_OF_TEXT" >seen; ${DAEMON}; exit 7`);
      await task.exits(7);
      expect(task.read('seen')).toBe('one\ntwo\n');
    });

    it('tells of a program that is not executable', async () => {
      await launch('touch text; ./text').exits(126);
    });

    it('finds again what has ended without its agent, with the true exit code', async () => {
      const task = launch(`${DAEMON}; ${WAIT}; exit 5`);
      await task.runs();
      await cluster.kill('agent-1');
      task.release();
      await soon(() => processesWith(`CONFORMANCE=${root}`)).toEqual([]);
      cluster.start('agent-1');
      await task.exits(5);
    });

    it('still holds what it has found again to its memory, and kills what ignores SIGTERM', async () => {
      const greedy = launch(`${WAIT}; exec dd if=/dev/zero of=/dev/null bs=400M`);
      await greedy.runs();
      const stubborn = launch(`trap "" TERM; ${DAEMON}; ${WAIT}`);
      await stubborn.runs();
      await cluster.kill('agent-1');
      cluster.start('agent-1');
      await launching.framework.kill(stubborn.id);
      await launching.reaches(stubborn.id, { state: 'TASK_KILLED' });
      greedy.release();
      await launching.reaches(greedy.id, {
        state: 'TASK_FAILED',
        reason: 'REASON_CONTAINER_LIMITATION_MEMORY',
      });
      if (kind.name !== 'custom') return;
      // It outlives its tasks, and this one does not listen to SHUTDOWN either.
      const { agent_id, executor_id } = launching.statuses.get(stubborn.id)!;
      await launching.framework.shutdown({ agent_id: agent_id!, executor_id: executor_id! });
    });

    it('runs it once, behind whichever step of its start the agent is killed', {
      timeout: 600_000,
    }, async () => {
      let step = 0;
      for (let hasHalted = true; hasHalted; ) {
        const taskId = crypto.randomUUID();
        const status = () => launching.statuses.get(taskId);
        const hasBegun = () => status() !== undefined && status()?.state !== 'TASK_STARTING';
        writeFileSync(`${haltFile()}.new`, JSON.stringify({ taskId, step: ++step }));
        renameSync(`${haltFile()}.new`, haltFile());
        const task = launch(`${WAIT}; exit 3`, taskId);
        await soon(() => hasBegun() || !existsSync(haltFile())).toBe(true);
        // Either the agent removes it and halts, or we do.
        hasHalted = await unlink(haltFile()).then(
          () => false,
          () => true,
        );
        if (hasHalted) {
          await cluster.kill('agent-1');
          cluster.start('agent-1');
        }
        await soon(hasBegun).toBe(true);
        if (kind.name === 'custom' && status()?.state === 'TASK_LOST') {
          // Between its note and the event. As in Mesos it is not given again, and its framework is told the truth.
          expect(status()?.reason).toBe('REASON_AGENT_RESTARTED');
          task.release();
          await soon(() => processesWith(`CONFORMANCE=${root}`)).toEqual([]);
          expect([task.read('ran'), task.read('witness')]).toEqual(['ran\n', '']);
          continue;
        }
        expect(status(), `step ${step}`).toMatchObject({ state: 'TASK_RUNNING' });
        await task.runs();
        if (kind.witness) await soon(() => task.read('witness')).toBe(kind.witness(taskId));
        task.release();
        await task.exits(3);
        expect(task.read('ran'), `step ${step}`).toBe('ran\n');
        if (kind.witness) expect(task.read('witness'), `step ${step}`).toBe(kind.witness(taskId));
      }
      console.log(`${kind.name}: killed behind each of ${step - 1} steps`);
      expect(step).toBeGreaterThan(3);
    });
  });
});
