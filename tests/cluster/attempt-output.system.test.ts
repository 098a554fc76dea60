/** What readers get of a task that is requeued or has failed, on a real cluster. */
import { execFile } from 'node:child_process';
import { mkdirSync, mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join, resolve } from 'node:path';
import { afterAll, beforeAll, expect, test, vi } from 'vitest';
import { startCluster, type TestCluster } from './harness.ts';

vi.setConfig({ testTimeout: 180_000 });
const launcher = resolve(import.meta.dirname, '../../cli/launcher/mesozoo.mjs');
const directory = mkdtempSync(join(tmpdir(), 'mesozoo-attempts-'));
let cluster: TestCluster;

beforeAll(async () => {
  mkdirSync(join(directory, 'bin'));
  const command = `#!/bin/sh\nexec "${process.execPath}" "${launcher}" "$@"\n`;
  writeFileSync(join(directory, 'bin/mesozoo'), command, { mode: 0o755 });
  cluster = await startCluster({ coords: 1, masters: 1, agents: 1, http: true });
}, 120_000);
afterAll(async () => {
  await cluster.stop();
  rmSync(directory, { recursive: true, force: true });
});

function run(script: string): Promise<{ exitCode: unknown; stdout: string; stderr: string }> {
  const { PATH, HOME = '/' } = process.env;
  const env = { PATH: `${directory}/bin:${PATH}`, HOME, MESOZOO_NATS: cluster.natsUrl };
  return new Promise((done) => {
    execFile(
      'bash',
      ['-ec', `exec </dev/null; ${script}`],
      { cwd: directory, env },
      (error, stdout, stderr) => done({ exitCode: error?.code ?? 0, stdout, stderr }),
    );
  });
}

test('after a requeue, a file means an error, a terminal has a line, and /dev/null is no reader', async () => {
  const dump = 'echo id; printf 1,; [ -e again ] || { touch again; sleep 600; }; echo 10';
  const { stdout, stderr } = await run(`
    (mesozoo submit -n dump -- '${dump}' >file 2>errors || echo "submit $?" >codes) &
    until [ -s file ]; do sleep 0.1; done
    mesozoo logs -f dump >/dev/null 2>discarded & discarding=$!
    script -qec 'mesozoo logs -f dump' /dev/null >terminal & showing=$!
    until grep -q 1, terminal && grep -q 1, file; do sleep 0.1; done
    mesozoo requeue dump >/dev/null
    wait $discarding; wait $showing; wait
    cat codes file; tr -d '\\r' <terminal; mesozoo logs dump; cat errors >&2`);
  const line = 'mesozoo: task 1 has started again; the output of attempt 2 follows';
  expect(stdout, stderr).toBe(`submit 1\nid\n1,id\n1,10\nid\n1,\n${line}\nid\n1,10\nid\n1,10\n`);
  expect(stderr).toMatch(/started again.*run: mesozoo logs 1\n$/s);
});

test('logs and explain show the error of a crashed task', async () => {
  const crash = `node -e 'console.log("begun"); throw new Error("no such customer")'`;
  await run(`mesozoo submit -n boom -- ${crash}`);
  expect(await run('mesozoo logs boom')).toEqual({
    exitCode: 0,
    stdout: 'begun\n',
    stderr: expect.stringContaining('Error: no such customer'),
  });
  expect((await run('mesozoo explain boom')).stdout).toMatch(
    /┆ Error: no such customer\n(┆.*\n)+$/,
  );
});

test.each([
  ['an array', `--array 1-3 -- 'echo "in $MESOZOO_INDEX" >&2; [ $MESOZOO_INDEX = 1 ]'`, 'in 2'],
  ['a task with an output file', `-o out -- 'seq 100000; echo last >&2; false'`, 'last'],
  ['a task at its time limit', `--timeout 3s -- 'echo stuck >&2; exec sleep 600'`, 'stuck'],
])('explain ends with the stderr of %s', async (_, options, line) => {
  const { stdout } = await run(`task=$(mesozoo submit -d ${options})
    mesozoo wait $task >/dev/null || mesozoo explain $task`);
  expect(stdout).toMatch(new RegExp(`┆ ${line}\\n$`));
});

test('the long output of an earlier attempt arrives whole', async () => {
  const result = await run(`head -c 5M /dev/urandom >data
    mesozoo submit -n twice --retry 2 -- '! mkdir once 2>&- || { cat data; false; }' >/dev/null
    mesozoo logs --try 1 twice >first; cmp first data; mesozoo logs twice`);
  expect(result).toMatchObject({ exitCode: 0, stdout: '' });
});
