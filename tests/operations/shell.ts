/**
 * A shell in an empty directory, in which `mesozoo up` takes free ports. All ends with the test.
 * `mesozoo` is this checkout, unless the variable INSTALLATION names another directory.
 */
import { execFile } from 'node:child_process';
import { globSync, mkdtempSync, readFileSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { dirname, join, resolve } from 'node:path';
import { expect, onTestFinished } from 'vitest';
import { tryReadText } from '#runtime/basics/try-read.ts';
import { removeSlowNotices } from '#tests/support/slow-notices.ts';
import { listGuideSteps } from '../guide-steps.ts';
import { reserveLowPortOffset } from '../support/nats-server.ts';

const root = resolve(import.meta.dirname, '../..');

/** Returns the ends of the logs that an error refers to, because they are removed with the test. */
function readNamedLogs(output: string): string {
  const readEnd = (path: string) => `\n${path} ends with:\n${tryReadText(path)?.slice(-4000)}`;
  return (output.match(/(?<=see )\/\S+\.log/g) ?? []).map(readEnd).join('');
}

export async function openShell() {
  const directory = mkdtempSync(join(tmpdir(), 'mesozoo-operations-'));
  const { offset: portOffset, release } = await reserveLowPortOffset(5, [4222, 5050, 5150, 5250]);
  // UPGRADE_TIMEOUT replaces the default of a test that does not examine it. A host has two minutes
  // for all of its servers, and seven restarts under load can take longer beside other clusters.
  const prelude = `exec 2>&1
mesozoo() {
  case "$1 $2" in
    'up '* | 'join '*) set -- "$@" --port-offset ${portOffset} ;;
    'upgrade rollback' | 'upgrade '*.tgz) set -- "$@" \${UPGRADE_TIMEOUT:+--timeout $UPGRADE_TIMEOUT} ;;
  esac
  local from="\${INSTALLATION:-${root}}"
  "$from/node_modules/node/bin/node" "$from/cli/launcher/mesozoo.mjs" "$@"
}`;
  const natsUrl = `nats://127.0.0.1:${4222 + portOffset}`;
  const env: NodeJS.ProcessEnv = {
    ...process.env,
    XDG_CONFIG_HOME: directory,
    MESOZOO_NATS: natsUrl,
  };
  const attempt = (command: string) =>
    new Promise<{ isSuccess: boolean; output: string }>((done) =>
      execFile('sh', ['-c', `${prelude}\n${command}`], { cwd: directory, env }, (error, output) =>
        done({ isSuccess: error === null, output: removeSlowNotices(output) }),
      ),
    );
  const expectOutcome = (isExpected: boolean) => async (command: string) => {
    const { isSuccess, output } = await attempt(command);
    const logs = isSuccess === isExpected ? '' : readNamedLogs(output);
    expect(isSuccess, `${command}\n${output}${logs}`).toBe(isExpected);
    return output;
  };
  const [run, fail] = [expectOutcome(true), expectOutcome(false)];
  onTestFinished(async () => {
    for (const file of globSync('{*,.mesozoo}/processes.json', { cwd: directory }))
      await attempt(`mesozoo down --now --data ${dirname(file)}`);
    release();
    rmSync(directory, { recursive: true, force: true, maxRetries: 5 });
  }, 120_000);
  /** Runs the `console` blocks of a page in docs/, or of one of its sections. */
  const runGuide = async (name: string, heading = '') => {
    const sections = readFileSync(join(root, 'docs', name), 'utf8').split(/^## /m);
    const steps = sections.filter((text) => text.startsWith(heading)).flatMap(listGuideSteps);
    expect(steps).not.toEqual([]);
    for (const { command, pattern } of steps)
      expect(`${await run(command)}\n`, command).toMatch(pattern);
  };
  return { directory, portOffset, natsUrl, env, attempt, run, fail, runGuide };
}
