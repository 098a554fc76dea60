/**
 * Output files, `cp` and artifacts passed between tasks on a real cluster, through the command
 * line.
 */
import { execFile } from 'node:child_process';
import { mkdirSync, mkdtempSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir, userInfo } from 'node:os';
import { join, resolve } from 'node:path';
import { afterAll, beforeAll, describe, expect, it } from 'vitest';
import type { TaskView } from '#protocol/tasks/task-views.ts';
import { startCluster, type TestCluster } from './harness.ts';

const root = resolve(import.meta.dirname, '../..');
let cluster: TestCluster;
let directory: string;

beforeAll(async () => {
  cluster = await startCluster({ coords: 1, masters: 1, agents: 2, http: true });
  directory = mkdtempSync(join(tmpdir(), 'mesozoo-results-'));
  mkdirSync(join(directory, 'bin'));
  const command = `#!/bin/sh\nexec "${process.execPath}" "${root}/cli/launcher/mesozoo.mjs" "$@"\n`;
  writeFileSync(join(directory, 'bin/mesozoo'), command, { mode: 0o755 });
}, 120_000);
afterAll(async () => {
  await cluster.stop();
  rmSync(directory, { recursive: true, force: true });
});

function runShell(
  commandLine: string,
): Promise<{ exitCode: unknown; output: string; errors: string }> {
  const { PATH, HOME = '/' } = process.env;
  const env = { PATH: `${directory}/bin:${PATH}`, HOME, MESOZOO_NATS: cluster.natsUrl };
  return new Promise((done) => {
    execFile(
      '/bin/sh',
      ['-ec', `exec </dev/null; ${commandLine}`],
      { cwd: directory, env },
      (error, output, errors) => done({ exitCode: error?.code ?? 0, output, errors }),
    );
  });
}
async function runOk(commandLine: string): Promise<string> {
  const { exitCode, output, errors } = await runShell(commandLine);
  expect(exitCode, errors).toBe(0);
  return output;
}
const read = (path: string) => readFileSync(join(directory, path), 'utf8');

describe('results', { timeout: 120_000 }, () => {
  it('of an array are printed and counted for each stream that an element has written to', async () => {
    const writes =
      'case $MESOZOO_INDEX in 2) echo two;; 3) echo three >&2;; 4) echo a; echo b >&2;; esac';
    const { output, errors } = await runShell(
      `mesozoo submit -n mixed --array 1-4%1 -- '${writes}'`,
    );
    expect(output).toBe('two\na\n');
    expect(errors).toMatch(/^three\n.*^b\n/ms);
    const elements: TaskView[] = JSON.parse(await runOk(`mesozoo ps --json 'mixed_[1-4]'`));
    const byteCounts = elements.map(({ attempt }) => [
      attempt?.used?.stdoutBytes,
      attempt?.used?.stderrBytes,
    ]);
    expect(byteCounts).toEqual([
      [0, 0],
      [4, 0],
      [0, 6],
      [2, 2],
    ]);
  });

  it('go to the files that -o and -e name', async () => {
    await runOk(
      `mesozoo submit -n sweep --array 1-2 -o 'out/%x/%3a-%u%%' -e A=b -- 'echo $A; echo c >&2'`,
    );
    expect(read(`out/sweep/002-${userInfo().username}%`)).toBe('b\nc\n');
    await runOk(`echo old | tee o e; mesozoo submit -n two -o o -e e -- 'echo 1; echo 2 >&2'`);
    await runOk('mesozoo submit -o o --append -e a.b=3 -- printenv a.b');
    expect([read('o'), read('e')]).toEqual(['1\n3\n', '2\n']);
    expect(await runShell('mesozoo logs --both two')).toEqual({
      exitCode: 0,
      output: '1\n3\n',
      errors: '2\n',
    });
    const slow = `mesozoo submit -d -o slow -- 'echo 1; sleep 1; echo 2 >&2'`;
    expect(await runOk(`mesozoo logs -f --both $(${slow})`)).toBe('1\n2\n');
  });

  it.each([
    ['submit -o /dev/full -- "echo lost; true"', 1, /disk of \/dev\/full is full.*free some space/],
    ['submit -o /proc/none/out -- true', 1, /failed: its output cannot be written.*name a file/],
    ['submit -o %q -- true', 2, /after "%" one of/],
    [
      'submit --artifact model.bin -- true',
      1,
      /cannot collect the artifact model.bin: there is no such file/,
    ],
    ['cp here there', 2, /is not TASK:PATH/],
  ])('mesozoo %s fails with a remedy', async (commandLine, exitCode, words) => {
    expect(await runShell(`mesozoo ${commandLine}`)).toMatchObject({
      exitCode,
      errors: expect.stringMatching(words),
    });
  });

  it('are passed to a dependent task on another agent, and can be copied with cp', async () => {
    const produce = 'mkdir -p d/empty; head -c 5000000 /dev/urandom >d/big; sha256sum d/big >d/sum';
    const producer: TaskView = JSON.parse(
      await runOk(`mesozoo submit --json -n maker --no-cwd --artifact d -- '${produce}'`),
    );
    const elsewhere = `--no-cwd --constraint 'agentId!=${producer.attempt!.agentId}'`;
    const check = 'test -d d/empty && sha256sum -c d/sum';
    expect(await runOk(`mesozoo submit ${elsewhere} --depends-on maker -- '${check}'`)).toBe(
      'd/big: OK\n',
    );
    expect(await runOk(`mesozoo cp maker:d .; ${check}`)).toBe('d/big: OK\n');
    expect(await runOk('mesozoo ls maker:d')).toMatch(
      /5000000 .* d\/big\n.* d\/empty\/\n.* d\/sum\n/,
    );
    expect(await runShell('mesozoo cp maker:none maker:d/sum -')).toMatchObject({
      exitCode: 1,
      output: read('d/sum'),
      errors: expect.stringContaining('maker:none: there is no such file'),
    });
  });

  it('of an element go to the same element of the next array', async () => {
    const array = { indices: '1-3' };
    const tasks = [
      { name: 'first', array, artifacts: ['f'], command: 'echo "of $MESOZOO_INDEX" >f' },
      {
        name: 'second',
        array,
        dependsOn: [{ task: 'first', elements: 'same' }],
        command: 'cat f; ls "$MESOZOO_INPUTS/first"',
      },
    ];
    writeFileSync(join(directory, 'job.json'), JSON.stringify({ tasks }));
    await runOk('mesozoo submit --no-cwd -f job.json');
    expect(await runOk('mesozoo logs second_2')).toBe('of 2\n2\n');
  });

  it('of examples/word-count are correct', async () => {
    const words = ['the', 'The', 'zoo', 'Äpfel', 'äpfel', '007', '7', 'слово', 'a'];
    const counts = new Map<string, number>();
    mkdirSync(join(directory, 'the texts/more'), { recursive: true });
    for (let file = 0; file < 12; file++) {
      const text = Array.from(
        { length: file * 500 },
        (_, index) => words[((index * index + file) % 101) % 9]!,
      );
      for (const word of text)
        counts.set(word.toLowerCase(), (counts.get(word.toLowerCase()) ?? 0) + 1);
      const path = join(directory, 'the texts', file % 2 ? 'more' : '', `it's ${file}.txt`);
      writeFileSync(path, text.join(file % 3 ? ', ' : '\n'));
    }
    const lines = (await runOk(`"${root}/examples/word-count/run.sh" 'the texts'`))
      .trim()
      .split('\n');
    expect(lines.sort()).toEqual([...counts].map(([word, count]) => `${count} ${word}`).sort());
  });
});
