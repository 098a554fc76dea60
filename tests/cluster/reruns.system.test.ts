/** What users do after a failure, through the command line: stop, fetch files, and run again. */
import { execFile } from 'node:child_process';
import { mkdtempSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join, resolve } from 'node:path';
import { afterAll, describe, expect, it } from 'vitest';
import type { TestCluster } from './harness.ts';
import { useSharedCluster } from './shared-cluster.ts';

const cli = resolve(import.meta.dirname, '../../cli');
const directory = mkdtempSync(join(tmpdir(), 'mesozoo-reruns-'));
let cluster: TestCluster;

useSharedCluster((shared) => {
  cluster = shared;
});
afterAll(() => rmSync(directory, { recursive: true, force: true }));

/** Resolves with the script's stdout and stderr, in the order written. */
function runScript(script: string): Promise<string> {
  const PATH = `${cli}:${cli}/slurm/bin:${process.env.PATH}`;
  const env = { ...process.env, PATH, MESOZOO_NATS: cluster.natsUrl };
  return new Promise((done) => {
    execFile(
      'sh',
      ['-c', `exec 2>&1 </dev/null\n${script}`],
      { cwd: directory, env },
      (_, stdout) => done(stdout),
    );
  });
}

describe.concurrent('the command line', { timeout: 240_000 }, () => {
  it('reports output that cannot be written in one line, and exits with 1', async () => {
    const output = await runScript(`
      mesozoo status >/dev/full; echo $?
      sinfo >/dev/full; echo $?
      mesozoo --version 2>/dev/full >&2; echo $?
      (ulimit -f 1; mesozoo submit --help >help); echo $?`);
    expect(output.split('\n')).toEqual([
      ...['mesozoo: standard output: no space left on device', '1'],
      ...['sinfo: standard output: no space left on device', '1', '1'],
      ...['mesozoo: standard output: file too large', '1', ''],
    ]);
  });

  it('does not drop an exported variable __proto__', async () => {
    expect(await runScript('env __proto__=x mesozoo submit -- true')).toContain(
      '"sealedEnv.__proto__" is not valid',
    );
  });

  it('stops an array after failures, and retries it with more memory', async () => {
    const output = await runScript(`
      mesozoo submit -n sweep -c 0.1 -m 50 --array 1-20%1 --max-fails 2 -- 'echo $MESOZOO_INDEX; false'
      mesozoo retry 'sweep_[20]' --mem 500 >/dev/null
      mesozoo ps --all --json | grep -q '"mem": 500' && echo changed`);
    expect(output).toMatch(/^1\n2\n3\nmesozoo: .*more than 2 failed.*\nchanged\n$/s);
  });

  it('requeues a failed Slurm job under its id', async () => {
    const output = await runScript(`
      id=$(sbatch --parsable -W -J again -o again --wrap 'echo "$SLURM_JOB_ID:$SLURM_RESTART_COUNT"; [ "$SLURM_RESTART_COUNT" ]')
      scontrol requeue $id && mesozoo wait $id >/dev/null && sed "s/^$id:/restart /" again`);
    expect(output).toBe('restart 1\n');
  });

  it('runs the job file of a schedule on request', async () => {
    const output = await runScript(`
      echo '{"tasks": [
        {"name": "second", "command": "cat fetched", "dependsOn": ["first"], "resources": {"cpus": 0.1}},
        {"name": "first", "command": "echo $MESOZOO_SCHEDULE >fetched", "resources": {"cpus": 0.1}}]}' >pipeline.json
      mesozoo cron add '0 0 29 2 *' -f pipeline.json >/dev/null
      mesozoo cron run pipeline
      mesozoo logs -f second`);
    expect(output).toMatch(/^\d+ first \w+\n\d+ second blocked\npipeline\n$/);
  });

  it("copies a file from a task's volume", async () => {
    const output = await runScript(`
      mesozoo volume create v --size 1 >/dev/null
      mesozoo submit -n writer -c 0.1 --volume v -- 'echo saved >$MESOZOO_VOLUME_V/f'
      mesozoo cp writer:v copy && cat copy/f`);
    expect(output).toBe('saved\n');
  });
});
