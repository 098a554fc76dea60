import { execFileSync } from 'node:child_process';
import { once } from 'node:events';
import {
  chmodSync,
  existsSync,
  mkdirSync,
  mkdtempSync,
  rmSync,
  statSync,
  utimesSync,
} from 'node:fs';
import { type AddressInfo, createServer } from 'node:net';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { beforeEach, expect, it, onTestFinished } from 'vitest';
import { derivePassword } from '#actors/shared/auth/user-password.ts';
import { writeMissingLimits } from '#runtime/agent/cgroups/missing-limits.ts';
import { DataDirectory } from '../config/data-directory.ts';
import { writeBundle } from './bundle.ts';
import { checkHost } from './host-checks.ts';

let data: DataDirectory;
beforeEach(() => {
  data = new DataDirectory(mkdtempSync(join(tmpdir(), 'mesozoo-doctor-')));
  data.openCluster(1);
  data.loadSecrets();
  // Without coords, only the NATS port is probed. Probing others could disturb other tests.
  data.recordCoords({ present: [], lastNumber: 1 });
  return () => rmSync(data.path, { recursive: true });
});

async function diagnose(): Promise<string> {
  const server = createServer().listen(0, '127.0.0.1');
  onTestFinished(() => void server.close());
  await once(server, 'listening');
  const findings = await checkHost(data, (server.address() as AddressInfo).port - 4222);
  return findings.map(({ level, check, text }) => `${level} ${check}: ${text}`).join('\n');
}

it('doctor finds the problems of a stopped host', async () => {
  chmodSync(data.resolve('secrets.json'), 0o644);
  data.writeText('logs/coord-1.log', '{"level":"fatal","code":"DISK_FULL","reason":"no room"}');
  utimesSync(data.logPath('coord-1'), 0, Date.now() / 1000 + 86_400);
  const report = await diagnose();
  expect(report).toContain('error data: other accounts can access');
  expect(report).toContain('error processes: nothing is running');
  expect(report).toContain('error processes: coord-1 has crashed: DISK_FULL: no room');
  expect(report).toMatch(/error ports: port \d+ is not available \(EADDRINUSE\)/);
  expect(report).toMatch(/warning clock: .* behind the last write/);
});

it('doctor repeats why the agent enforces no limits', async () => {
  mkdirSync(data.resolve('agent-1'));
  writeMissingLimits(data.resolve('agent-1'), 'limits.mem (the remedy)');
  expect(await diagnose()).toContain(
    'warning cgroups: not enforced for tasks: limits.mem (the remedy)',
  );
  writeMissingLimits(data.resolve('agent-1'), '');
  expect(await diagnose()).toContain('ok cgroups: ');
  writeMissingLimits(data.resolve('agent-1'), 'no idle cpus are lent: the reason', 'lending');
  expect(await diagnose()).toContain('ok cgroups: no idle cpus are lent: the reason');
});

it('doctor creates no secrets, and continues after a damaged file', async () => {
  rmSync(data.resolve('secrets.json'));
  expect(await diagnose()).toMatch(/error data: .*secrets.json is missing/);
  expect(existsSync(data.resolve('secrets.json'))).toBe(false);
  data.write('cluster.json', { format: 999, version: '9.0.0' });
  expect(await diagnose()).toMatch(/error data: .*9\.0\.0.* clock: /s);
});

it('a bundle masks secrets that have reached a log or a report, and overwrites no file', async () => {
  const generated = [data.loadSecrets().system, derivePassword('system:x', 'ada', '')];
  data.writeText(
    'secrets.json',
    '{"system": "HIDDEN-1", "known": ["HIDDEN-4",\n "HIDDEN-5"], damaged',
  );
  data.writeText('at-boot.env', 'MESOZOO_AGENT_SECRET="HIDDEN-2"\n');
  const text = `${generated} HIDDEN-1 HIDDEN-2 HIDDEN-3 nats://ada:HIDDEN@host https://host/file?key=HIDDEN
    HIDDEN-4 HIDDEN-5 mz1.${'HIDDEN'.padEnd(22, 'x')}.key m_${'HIDDEN'.padEnd(43, 'x')} Bearer HIDDEN00
    -----BEGIN PRIVATE KEY-----\nHIDDEN\n-----END PRIVATE KEY----- visible`;
  data.writeText('logs/agent-1.log.2', text);
  mkdirSync(data.logPath('nats'));
  const file = data.resolve('bundle.tgz');
  const write = () => writeBundle(file, data, { text }, { MESOZOO_COORD_SECRET: 'HIDDEN-3' });
  expect(await write()).toContainEqual(expect.stringContaining('logs/nats.log: EISDIR'));
  const content = execFileSync('tar', ['-xzOf', file], { encoding: 'utf8' });
  expect(content.match(/visible/g)).toHaveLength(2);
  for (const secret of ['HIDDEN', ...generated]) expect(content).not.toContain(secret);
  expect(statSync(file).mode & 0o777).toBe(0o600);
  await expect(write()).rejects.toThrow('EEXIST');
});
