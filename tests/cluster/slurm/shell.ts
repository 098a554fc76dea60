/** Two nodes, and a shell that has Slurm's commands on its PATH. */
import { spawn } from 'node:child_process';
import { once } from 'node:events';
import { mkdtempSync } from 'node:fs';
import { join } from 'node:path';
import { afterAll, beforeAll, expect } from 'vitest';
import { commandsDirectory } from '../../../cli/slurm/call.ts';
import { startCluster, type TestCluster } from '../harness.ts';

const FUNCTIONS = `set -e -o pipefail; exec 2>&1
await() { until "$@" 2>/dev/null; do sleep 0.2; done; }
is() { [ "$(sacct -nP -o State -j "$1")" = "$2" ]; }
`;
/** Less than a test has, so that what was printed until then is shown. */
const SCRIPT_SECONDS = 280;

/** For the tests of one file. Each script runs in a new directory, must end with 0, and gives the lines that it has printed. */
export function shellOnCluster({
  cpusPerNode,
}: {
  cpusPerNode: number;
}): (script: string) => Promise<string[]> {
  let cluster: TestCluster;
  const shell = async (script: string) => {
    const cwd = mkdtempSync(join(cluster.directory, 'work-'));
    const PATH = `${commandsDirectory}:/usr/bin:/bin`;
    const child = spawn(
      'timeout',
      ['-k5', String(SCRIPT_SECONDS), 'bash', '-c', FUNCTIONS + script],
      {
        cwd,
        env: { PATH, HOME: cwd, LANG: 'C.UTF-8', MESOZOO_NATS: cluster.natsUrl },
        stdio: ['ignore', 'pipe', 'inherit'],
      },
    );
    let output = '';
    child.stdout.on('data', (bytes: Buffer) => {
      output += bytes.toString();
    });
    const [exitCode] = await once(child, 'close');
    expect(exitCode, output).toBe(0);
    return output.trimEnd().split('\n');
  };
  beforeAll(async () => {
    cluster = await startCluster({
      coords: 1,
      masters: 1,
      agents: 2,
      env: { MESOZOO_CPUS: String(cpusPerNode), MESOZOO_MEM: '8192' },
    });
    await shell('sinfo');
  }, 180_000);
  afterAll(() => shell('scancel --me --signal KILL').finally(() => cluster.stop()));
  return shell;
}
