/** A directory and its install, from the command line to a real agent. */
import { execFile } from 'node:child_process';
import { mkdirSync, mkdtempSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join, resolve } from 'node:path';
import { afterAll, describe, expect, it } from 'vitest';
import type { TestCluster } from './harness.ts';
import { useSharedCluster } from './shared-cluster.ts';

const cli = resolve(import.meta.dirname, '../../cli');
const directory = mkdtempSync(join(tmpdir(), 'mesozoo-source-'));
let cluster: TestCluster;

useSharedCluster((shared) => {
  cluster = shared;
});
afterAll(() => rmSync(directory, { recursive: true, force: true }));

/** Runs the script in a new directory. Resolves with its stdout and stderr, in the order written. */
function runScript(name: string, script: string): Promise<string> {
  const env = { ...process.env, PATH: `${cli}:${process.env.PATH}`, MESOZOO_NATS: cluster.natsUrl };
  const cwd = join(directory, name);
  mkdirSync(cwd);
  return new Promise((done) => {
    execFile('sh', ['-c', `exec 2>&1 </dev/null\n${script}`], { cwd, env }, (_, out) => done(out));
  });
}

describe.concurrent('a source', { timeout: 240_000 }, () => {
  it('is installed once for an array and for an edit, and its results come back', async () => {
    const output = await runScript(
      'edit',
      `echo '{}' >package.json; echo one >main
      submit() { mesozoo submit -c 0.1 --source . --install 'echo >>${directory}/runs; echo built >lib' "$@"; }
      submit --array 1-3 -- 'cat lib main; rm lib main' 2>/dev/null
      echo two >main
      submit --get out -- 'cat lib main >out' 2>/dev/null
      cat out; wc -l <../runs`,
    );
    expect(output).toBe(`${'built\none\n'.repeat(3)}built\ntwo\n1\n`);
  });

  it('shows a running install, and the output of a failed one', async () => {
    const output = await runScript(
      'failure',
      `touch main
      install='until [ -e ${directory}/gate ]; do sleep 0.1; done; echo no registry; exit 7'
      mesozoo submit -d -n installing -c 0.1 --source . --install "$install" -- true >/dev/null 2>&1 || exit
      until mesozoo explain installing | grep 'is installing its dependencies'; do sleep 0.2; done
      touch ../gate
      mesozoo wait installing; mesozoo logs installing`,
    );
    expect(output).toMatch(
      /is installing.*its install exited with 7: no registry.*\nno registry\n/s,
    );
  });
});
