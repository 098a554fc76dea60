/** Starts a cluster of two nodes, and runs shell scripts with Slurm's commands on the PATH. */
import { spawn } from 'node:child_process';
import { once } from 'node:events';
import { mkdtempSync } from 'node:fs';
import { join } from 'node:path';
import { afterAll, beforeAll, expect } from 'vitest';
import { commandsDirectory } from '#cli/slurm/command.ts';
import { startCluster, type TestCluster } from '../harness.ts';

const FUNCTIONS = `set -e -o pipefail; exec 2>&1
await() { until "$@" 2>/dev/null; do sleep 0.2; done; }
is() { [ "$(sacct -XnP -o State -j "$1")" = "$2" ]; }
`;
/** Shorter than the test timeout, so that a hanging script's output is still shown. */
const SCRIPT_SECONDS = 280;

/**
 * Registers the cluster's hooks for one test file. The returned function runs a script in a new
 * directory, asserts exit code 0, and returns the output lines.
 */
export function createSlurmShell({
  cpusPerNode,
  gpusPerNode = 0,
  hostnames,
}: {
  cpusPerNode: number;
  gpusPerNode?: number;
  /** Starts one node for each, as if on hosts of their own. */
  hostnames?: readonly string[];
}) {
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
      agents: hostnames?.length ?? 2,
      hostnames,
      env: {
        MESOZOO_CPUS: String(cpusPerNode),
        MESOZOO_GPUS: String(gpusPerNode),
        MESOZOO_MEM: '8192',
      },
    });
    await shell('sinfo');
  }, 180_000);
  afterAll(() => shell('scancel --me --signal KILL').finally(() => cluster.stop()));
  return Object.assign(shell, { getCluster: () => cluster });
}
