/**
 * Runs the join command in a real shell against the real multiplexer. The package and Node are stub
 * scripts.
 */
import { execFile, execFileSync } from 'node:child_process';
import { createHash } from 'node:crypto';
import { once } from 'node:events';
import {
  existsSync,
  mkdirSync,
  mkdtempSync,
  readdirSync,
  readFileSync,
  rmSync,
  symlinkSync,
  writeFileSync,
} from 'node:fs';
import { type AddressInfo, connect, createServer, type Server, type Socket } from 'node:net';
import { tmpdir } from 'node:os';
import { dirname, join } from 'node:path';
import { expect, onTestFinished, test } from 'vitest';
import { which } from '../core/programs.ts';
import type { Archive } from './archives.ts';
import { InstallFiles } from './install-files.ts';
import { CONNECTIONS_MAX, type InvitationState } from './multiplexer.ts';

const TOKEN = 'mz1.secret.key@::1:4224';
/** The only programs that the join command may rely on. */
const ESSENTIAL =
  'bash cat cut df env gzip head ln mkdir mktemp mv readlink rm sha256sum sleep sort tar timeout tr uname wc';

function script(path: string, text: string): void {
  mkdirSync(dirname(path), { recursive: true });
  writeFileSync(path, `#!/bin/sh\n${text}\n`, { mode: 0o755 });
}

function createArchive(path: string, text: string, directory: string): Archive {
  const work = mkdtempSync(join(directory, 'work-'));
  script(join(work, path), text);
  if (path.startsWith('package/')) mkdirSync(join(work, 'package', 'node_modules'));
  const bytes = execFileSync('tar', ['-cz', path.split('/')[0]!], { cwd: work });
  const digest = createHash('sha256').update(bytes).digest('hex');
  writeFileSync(join(directory, digest), bytes);
  return { digest, bytes: bytes.length };
}

async function listen(server: Server): Promise<number> {
  onTestFinished(() => void server.close());
  await once(server.listen(0, '127.0.0.1'), 'listening');
  return (server.address() as AddressInfo).port;
}

/** `intercept` can modify every response on its proxy to the joining host. */
async function setUp(intercept: (response: Buffer) => Buffer = (response) => response) {
  const directory = mkdtempSync(join(tmpdir(), 'mesozoo-install-'));
  onTestFinished(() => rmSync(directory, { recursive: true }));
  const [bin, prefix] = [join(directory, 'bin'), join(directory, 'pre fix')];
  mkdirSync(bin);
  for (const name of ESSENTIAL.split(' ')) symlinkSync(which(name)!, join(bin, name));
  const files = new InstallFiles(join(directory, 'server'), async (into) => ({
    package: createArchive(
      'package/cli/mesozoo',
      'echo "called $* with $MESOZOO_INVITATION"',
      into,
    ),
    node: createArchive('node/bin/node', `echo ${process.version}`, into),
    addonVersion: '3',
  }));
  const invitation = { state: 'open' as InvitationState };
  const secure = createServer((socket) => socket.pipe(socket));
  const joinPort = await listen(files.multiplex(secure, async () => invitation.state));
  const seen: string[] = [];
  const proxy = createServer((client) => {
    client
      .on('error', () => client.destroy())
      .once('data', async (request) => {
        seen.push(String(request));
        const upstream = connect(joinPort, '127.0.0.1');
        upstream.write(request);
        client.end(intercept(Buffer.concat(await upstream.toArray())));
      });
  });
  const port = await listen(proxy);
  const line = await files.createJoinCommand({
    host: '127.0.0.1',
    port,
    token: TOKEN,
    invitationId: 'i1',
  });
  const paste = (text = line) =>
    new Promise<{ code: unknown; stdout: string; stderr: string }>((resolve) =>
      execFile(
        '/bin/sh',
        ['-c', text],
        { env: { PATH: bin, MESOZOO_PREFIX: prefix } },
        (error, stdout, stderr) => resolve({ code: error?.code ?? 0, stdout, stderr }),
      ),
    );
  const installed = () => (existsSync(prefix) ? readdirSync(join(prefix, 'lib')) : []);
  return { files, line, paste, installed, invitation, seen, bin, prefix, proxy, joinPort };
}

const isArchive = (response: Buffer) => response.subarray(0, 3).toString() === 'ok\n';
const refusal = (message: string) => ({ code: 1, stderr: expect.stringContaining(message) });

test("installs with only Debian's essential tools, and passes appended arguments to join", async () => {
  const { line, paste, installed, seen, prefix } = await setUp();
  expect(line).not.toContain('\n');
  const { code, stdout, stderr } = await paste(`${line} --data /d --name 'a b'`);
  expect({ code, stderr }).toEqual({ code: 0, stderr: '' });
  expect(stdout).toContain(`called join --data /d --name a b with ${TOKEN}\n`);
  expect(installed()).toEqual(['mesozoo']);
  expect(readFileSync(join(prefix, 'bin', 'mesozoo'), 'utf8')).toContain('called');
  expect(seen).toHaveLength(3);
  expect(seen.join()).not.toContain('secret');
  expect((await paste()).stdout).toMatch(/already[\s\S]*called join with/);
  expect(seen).toHaveLength(4);
});

test('with --install-only it replaces a previous version and does not join', async () => {
  const { line, paste, prefix } = await setUp();
  script(join(prefix, 'lib/mesozoo/former'), '');
  expect(await paste()).toMatchObject(refusal('was not installed by a join command'));
  writeFileSync(join(prefix, 'lib/mesozoo/.digest'), 'another');
  const { code, stdout } = await paste(`${line} --install-only`);
  expect(code).toBe(0);
  expect(stdout).not.toContain('called');
  expect(readdirSync(join(prefix, 'lib/mesozoo'))).toEqual(['.digest', 'cli', 'node_modules']);
});

test("does not download Node if the host's own is new enough", async () => {
  const { paste, seen, bin, prefix } = await setUp();
  symlinkSync(process.execPath, join(bin, 'node'));
  expect(await paste()).toMatchObject({ code: 0 });
  expect(seen).toHaveLength(2);
  const node = join(prefix, 'lib/mesozoo/node_modules/node/bin/node');
  expect(execFileSync(node, ['-p', '1 + 1'], { encoding: 'utf8' })).toBe('2\n');
});

test('runs nothing from an impostor server', async () => {
  const { paste, installed } = await setUp(() => Buffer.from('echo the stranger was run\n'));
  expect(await paste()).toMatchObject({ ...refusal('installer checksum mismatch'), stdout: '' });
  expect(installed()).toEqual([]);
});

test('installs nothing for a token with another key', async () => {
  const { line, paste, installed } = await setUp();
  expect(await paste(line.replace('.key@', '.kez@'))).toMatchObject(
    refusal('is not the one that the cluster issued'),
  );
  expect(installed()).toEqual([]);
});

test('installs no archive that was modified in transit', async () => {
  const { paste, installed } = await setUp((response) =>
    isArchive(response) ? response.fill(1, 20, 30) : response,
  );
  expect(await paste()).toMatchObject(refusal('it was modified in transit'));
  expect(installed()).toEqual([]);
});

test.each([
  ['used', 'has already been used'],
  ['expired', 'has expired'],
  ['unknown', 'is unknown to the cluster'],
] as const)('reports that an invitation is %s', async (state, message) => {
  const { paste, installed, invitation } = await setUp();
  invitation.state = state;
  expect(await paste()).toMatchObject(refusal(message));
  expect(installed()).toEqual([]);
});

test('resumes an interrupted download', async () => {
  const { paste } = await setUp((response) =>
    isArchive(response) ? response.subarray(0, 60) : response,
  );
  expect(await paste()).toMatchObject({ code: 0, stdout: expect.stringContaining('called join') });
});

test('abandons a download that makes no progress', async () => {
  let left = 53;
  const { paste, installed } = await setUp((response) => {
    if (!isArchive(response)) return response;
    const given = response.subarray(0, left);
    left = 0;
    return given;
  });
  expect(await paste()).toMatchObject(refusal('failed after 50 of'));
  expect(installed()).toEqual([]);
});

test('reports a server that does not respond', async () => {
  const { paste, proxy } = await setUp();
  proxy.close();
  expect(await paste()).toMatchObject(refusal('no response from 127.0.0.1:'));
});

test('reports what a host of another platform needs, and uses npm if it is installed', async () => {
  const { paste, installed, bin } = await setUp();
  rmSync(join(bin, 'uname'));
  script(join(bin, 'uname'), '[ "$1" = -s ] && echo Linux || echo s390x');
  expect(await paste()).toMatchObject(refusal('this host is linux-s390x'));
  expect(installed()).toEqual([]);
  symlinkSync(which('cp')!, join(bin, 'cp'));
  script(join(bin, 'fetched'), `echo ${process.version}`);
  const fetch = 'for name; do :; done; to=$3/node_modules/$(echo $name | cut -d@ -f1)/bin';
  script(join(bin, 'npm'), `${fetch}; mkdir -p "$to"; cp ${bin}/fetched "$to/node"`);
  expect(await paste()).toMatchObject({ code: 0, stdout: expect.stringContaining('called join') });
});

test('rejects an address with shell metacharacters', async () => {
  const { files } = await setUp();
  const invitation = { host: '$(id)', port: 1, token: TOKEN, invitationId: 'i' };
  await expect(files.createJoinCommand(invitation)).rejects.toMatchObject({ code: 'BAD_ARGUMENT' });
});

test('the multiplexer passes TLS on intact, ignores garbage, and survives a connection flood', async () => {
  const { joinPort, paste } = await setUp();
  const dial = () => connect(joinPort, '127.0.0.1').on('error', () => undefined);
  const closed = (socket: Socket) =>
    new Promise((resolve) => socket.resume().once('close', resolve));
  const secure = dial();
  secure.write('\x16hello');
  expect(String(await once(secure, 'data'))).toBe('\x16hello');
  for (const garbage of ['install ../../secrets.json\n', 'x'.repeat(1000)]) {
    const socket = dial();
    socket.write(garbage);
    await closed(socket);
    expect(socket.bytesRead).toBe(0);
  }
  const flood = Array.from({ length: CONNECTIONS_MAX + 1 }, dial);
  await Promise.race(flood.map(closed));
  expect(await paste()).toMatchObject({ code: 0 });
  expect(secure.destroyed).toBe(false);
  for (const socket of [secure, ...flood]) socket.destroy();
});
