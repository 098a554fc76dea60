/** Runs the commands of docs/integrations/dask.md on three hosts. */
import { join } from 'node:path';
import { beforeEach, expect, onTestFailed, test } from 'vitest';
import { ensurePythonTools } from '../../cluster/slurm/python-tools.ts';
import { ensureVirtualenv, findPython314 } from '../../support/python.ts';
import { createExampleHosts } from './example-hosts.ts';

const { hosts, run, runSection } = createExampleHosts('slurm', 'dask.md');
const pollOptions = { timeout: 90_000, interval: 1000 };

/** Ray has no build for Python 3.15, and Parsl's dill cannot pickle its functions. */
const needsOlderPython = (name: string) => name === 'ray' || name === 'parsl';
const install = (name: string) =>
  name === 'dask'
    ? ensurePythonTools()
    : ensureVirtualenv(
        name,
        join(import.meta.dirname, `${name}.txt`),
        needsOlderPython(name) ? findPython314() : undefined,
      );

beforeEach(async () => {
  // Ray asks cloud metadata addresses, so no tool starts on a host with a route out.
  for (const host of hosts) {
    expect(await host.runOk('ip -o route')).toMatch(/^10\.19\.0\.0\/24 dev eth0 [^\n]*\n?$/);
    expect(await host.runOk('ip -6 route show default')).toBe('');
  }
  onTestFailed(async () =>
    console.log(await run('sacct; tail -n 40 *.out runinfo/*/submit_scripts/*err; scancel --me')),
  );
});

test.each(['Dask', 'Parsl', 'JAX', 'Ray'])(
  '%s computes, and leaves nothing running',
  async (tool) => {
    const bin = await install(tool.toLowerCase());
    await runSection(tool, { PATH: `${bin}:$PATH` });
    await expect.poll(() => run('squeue --noheader'), pollOptions).toBe('');
    for (const host of hosts)
      await expect
        .poll(() => host.runOk('cat /proc/[0-9]*/comm || true'), pollOptions)
        .not.toMatch(/python|parsl|process_worker|ray|gcs_server/);
  },
);

test('Ray runs on agent-only hosts, where the batch script has no login', async () => {
  const command = 'sbatch --wait --exclude node1 -o joined.out ray.sbatch python ray_actors.py';
  await run(command, { PATH: `${await install('ray')}:$PATH` });
  expect(await run('cat joined.out')).toContain('2 actors ran on 2 hosts');
});
