import type { StatsFs } from 'node:fs';
import { expect, onTestFinished, test, vi } from 'vitest';
import { inspectCertificates } from './certificates.ts';
import { assessDisk } from './disks.ts';
import { followNatsExpiry } from './nats-expiry.ts';
import { inspectInstallation } from './server.ts';

const inDays = (days: number) => Date.now() + days * 86_400_000;
const createStats = (sizeGib: number, freeGib: number, files = 0, ffree = 0) =>
  ({ bsize: 1024 ** 3, blocks: sizeGib, bfree: freeGib, bavail: freeGib, files, ffree }) as StatsFs;

test.each([
  ['a large disk at 90 %', createStats(500, 50), undefined],
  ['a large disk at 98 %', createStats(500, 10), 'degraded'],
  ['a small disk at 92 %', createStats(20, 1.6), 'warning'],
  ['a disk on which an agent deletes no output yet', createStats(50, 6), 'warning'],
  ['a tiny empty disk', createStats(0.1, 0.09), undefined],
  ['a file system without a size', createStats(0, 0), undefined],
  ['few inodes', createStats(500, 400, 100, 8), 'warning'],
  ['no inodes', createStats(500, 400, 100, 0), 'degraded'],
])('the severity of %s', (_, stats, severity) => {
  expect(assessDisk({ path: '/d', hasCoord: true }, stats)?.severity).toBe(severity);
  expect(assessDisk({ path: '/d', hasCoord: false }, stats)?.severity).toBe(severity && 'warning');
});

test('a disk just above its limit stays as it was', () => {
  const use = { path: '/d', hasCoord: true };
  expect(assessDisk(use, createStats(20, 3.1))).toBeUndefined();
  expect(assessDisk(use, createStats(20, 3.1), 'warning')).toBeDefined();
  expect(assessDisk(use, createStats(20, 4), 'warning')).toBeUndefined();
});

test("an operator's certificate has 14 days of warning, and a short own one a third of its life", () => {
  vi.stubEnv('MESOZOO_CERTIFICATE_DAYS', '6');
  onTestFinished(() => void vi.unstubAllEnvs());
  const assess = (httpCert?: string) =>
    [15, 5, 1, -1].map(
      (days) => inspectCertificates({ http: inDays(days) }, { httpCert })[0]?.severity,
    );
  expect(assess('cert.pem')).toEqual([undefined, 'warning', 'warning', 'degraded']);
  expect(assess()).toEqual([undefined, undefined, 'warning', 'degraded']);
});

test("the renewal of NATS' certificates is noticed beside an old connection", async () => {
  const [oldMs, newMs] = [inDays(3), inDays(90)];
  const open = (expiryMs?: number) => ({
    certificateExpiryMs: () => expiryMs,
    close: async () => undefined,
  });
  const servers: Record<string, number> = { a: newMs, b: oldMs };
  const connect = vi.fn(async (url: string) => open(servers[url]));
  const read = followNatsExpiry(open(oldMs), 'a,b', connect);
  expect(await read()).toBe(oldMs);
  servers.b = newMs;
  expect([await read(), await read()]).toEqual([newMs, newMs]);
  expect(connect).toHaveBeenCalledTimes(4);
});

test('a removed program is found', async () => {
  expect(await inspectInstallation([process.execPath])).toEqual([]);
  expect(await inspectInstallation([`${process.execPath}.removed`])).toHaveLength(1);
});
