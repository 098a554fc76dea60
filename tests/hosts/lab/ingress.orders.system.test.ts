/** When the real Caddy orders, and what the ingress makes of a CA's rate limit. */
import { execFile } from 'node:child_process';
import { chmodSync, copyFileSync, mkdtempSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { promisify } from 'node:util';
import { test } from 'vitest';
import { which } from '#supervisor/core/programs.ts';
import { ensureCondaProgram } from '#tests/support/conda.ts';

test.concurrent.for([
  ['debian', 'missing', 0],
  ['debian', 'due', 5],
  ['conda-forge', 'missing', 0],
  ['conda-forge', 'due', 5],
] as const)(
  'visitors start no order with the Caddy of %s and a certificate that is %s',
  { timeout: 200_000 },
  async ([source, start, served], { expect, onTestFinished }) => {
    const cwd = mkdtempSync(join(tmpdir(), 'mesozoo-orders-'));
    onTestFinished(() => rmSync(cwd, { recursive: true }));
    // Caddy runs under a uid of its own.
    chmodSync(cwd, 0o755);
    const caddy = join(cwd, 'program');
    copyFileSync(source === 'debian' ? which('caddy')! : await ensureCondaProgram('caddy'), caddy);
    const namespaces = ['--net', '--pid', '--mount-proc', '--kill-child'];
    const command = [
      process.execPath,
      join(import.meta.dirname, 'ingress-orders.ts'),
      caddy,
      start,
    ];
    const { stdout } = await promisify(execFile)(
      'unshare',
      [...namespaces, 'sh', '-c', 'ip link set lo up; exec "$@"', 'sh', ...command],
      { cwd, timeout: 180_000, killSignal: 'SIGKILL' },
    );
    expect(JSON.parse(stdout)).toMatchObject({
      early: { served, orders: 0 },
      status: {
        limitedUntilMs: expect.any(Number),
        resumeUrl: expect.stringMatching(/^https:.*jwt=x{300}$/),
      },
      restarted: { resumeUrl: expect.stringMatching(/jwt=x{300}$/) },
      orders: 1,
    });
  },
);
