/** The line, pasted into a real shell, against the real front; package and Node are small scripts. */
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
import { which } from '../nats/nats-server.ts';
import type { Archive } from './archives.ts';
import { CONNECTIONS_MAX, type InvitationState } from './front.ts';
import { InstallFiles } from './install-files.ts';

const TOKEN = 'mz1.secret.key@::1:4224';
/** All that the line may count on. */
const ESSENTIAL =
  'bash cat cut df env gzip head ln mkdir mktemp mv rm sha256sum sleep sort tar timeout tr uname wc';

function script(path: string, text: string): void {
  mkdirSync(dirname(path), { recursive: true });
  writeFileSync(path, `#!/bin/sh\n${text}\n`, { mode: 0o755 });
}

function archiveOf(path: string, text: string, directory: string): Archive {
  const work = mkdtempSync(join(directory, 'work-'));
  script(join(work, path), text);
  if (path.startsWith('package/')) mkdirSync(join(work, 'package', 'node_modules'));
  const bytes = execFileSync('tar', ['-cz', path.split('/')[0]!], { cwd: work });
  const digest = createHash('sha256').update(bytes).digest('hex');
  writeFileSync(join(directory, digest), bytes);
  return { digest, bytes: bytes.length };
}

async function listening(server: Server): Promise<number> {
  onTestFinished(() => void server.close());
  await once(server.listen(0, '127.0.0.1'), 'listening');
  return (server.address() as AddressInfo).port;
}

/** `onTheWay`: what becomes of each answer that begins with "ok", and of the installer. */
async function world(onTheWay: (answer: Buffer) => Buffer = (answer) => answer) {
  const directory = mkdtempSync(join(tmpdir(), 'mesozoo-install-'));
  onTestFinished(() => rmSync(directory, { recursive: true }));
  const [bin, prefix] = [join(directory, 'bin'), join(directory, 'pre fix')];
  mkdirSync(bin);
  for (const name of ESSENTIAL.split(' ')) symlinkSync(which(name)!, join(bin, name));
  const files = new InstallFiles(join(directory, 'door'), async (into) => ({
    package: archiveOf('package/cli/mesozoo', 'echo "called $* with $MESOZOO_INVITATION"', into),
    node: archiveOf('node/bin/node', `echo ${process.version}`, into),
    addonVersion: '3',
  }));
  const invitation = { state: 'open' as InvitationState };
  const secure = createServer((socket) => socket.pipe(socket));
  const doorPort = await listening(files.inFrontOf(secure, async () => invitation.state));
  const seen: string[] = [];
  const way = createServer((near) => {
    near
      .on('error', () => near.destroy())
      .once('data', async (request) => {
        seen.push(String(request));
        const far = connect(doorPort, '127.0.0.1');
        far.write(request);
        near.end(onTheWay(Buffer.concat(await far.toArray())));
      });
  });
  const port = await listening(way);
  const line = await files.line({ host: '127.0.0.1', port, token: TOKEN, invitationId: 'i1' });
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
  return { files, line, paste, installed, invitation, seen, bin, prefix, way, doorPort };
}

const isArchive = (answer: Buffer) => answer.subarray(0, 3).toString() === 'ok\n';
const refusal = (words: string) => ({ code: 1, stderr: expect.stringContaining(words) });

test('installs with what every Debian has, and joins with what was written behind the line', async () => {
  const { line, paste, installed, seen, prefix } = await world();
  expect(line).not.toContain('\n');
  const { code, stdout, stderr } = await paste(`${line} --data /d --name 'a b'`);
  expect({ code, stderr }).toEqual({ code: 0, stderr: '' });
  expect(stdout).toContain(`called join --data /d --name a b with ${TOKEN}\n`);
  expect(installed()).toEqual(['mesozoo']);
  expect(readFileSync(join(prefix, 'bin', 'mesozoo'), 'utf8')).toContain('called');
  expect(seen).toHaveLength(3);
  expect(seen.join()).not.toContain('secret');
  expect((await paste()).stdout).toMatch(/already[\s\S]*called join --data \S+mesozoo with/);
  expect(seen).toHaveLength(4);
});

test('with --install-only it replaces a former version, and does not join', async () => {
  const { line, paste, prefix } = await world();
  script(join(prefix, 'lib/mesozoo/former'), '');
  expect(await paste()).toMatchObject(refusal('was not installed by this line'));
  writeFileSync(join(prefix, 'lib/mesozoo/.digest'), 'another');
  const { code, stdout } = await paste(`${line} --install-only`);
  expect(code).toBe(0);
  expect(stdout).not.toContain('called');
  expect(readdirSync(join(prefix, 'lib/mesozoo'))).toEqual(['.digest', 'cli', 'node_modules']);
});

test("brings no Node where the machine's own is new enough", async () => {
  const { paste, seen, bin, prefix } = await world();
  symlinkSync(process.execPath, join(bin, 'node'));
  expect(await paste()).toMatchObject({ code: 0 });
  expect(seen).toHaveLength(2);
  const node = join(prefix, 'lib/mesozoo/node_modules/node/bin/node');
  expect(execFileSync(node, ['-p', '1 + 1'], { encoding: 'utf8' })).toBe('2\n');
});

test('runs nothing of somebody else who answers there', async () => {
  const { paste, installed } = await world(() => Buffer.from('echo the stranger was run\n'));
  expect(await paste()).toMatchObject({ ...refusal('wrong key'), stdout: '' });
  expect(installed()).toEqual([]);
});

test('installs nothing for a token with another key', async () => {
  const { line, paste, installed } = await world();
  expect(await paste(line.replace('.key@', '.kez@'))).toMatchObject(refusal('its key is another'));
  expect(installed()).toEqual([]);
});

test('installs no archive that was changed on its way', async () => {
  const { paste, installed } = await world((answer) =>
    isArchive(answer) ? answer.fill(1, 20, 30) : answer,
  );
  expect(await paste()).toMatchObject(refusal('it was changed on its way'));
  expect(installed()).toEqual([]);
});

test.each([
  ['used', 'has been used'],
  ['expired', 'is too old'],
  ['unknown', 'does not know this invitation'],
] as const)('says that an invitation is %s', async (state, words) => {
  const { paste, installed, invitation } = await world();
  invitation.state = state;
  expect(await paste()).toMatchObject(refusal(words));
  expect(installed()).toEqual([]);
});

test('goes on where a download was cut', async () => {
  const { paste } = await world((answer) => (isArchive(answer) ? answer.subarray(0, 60) : answer));
  expect(await paste()).toMatchObject({ code: 0, stdout: expect.stringContaining('called join') });
});

test('gives up a download that brings nothing more', async () => {
  let left = 53;
  const { paste, installed } = await world((answer) => {
    if (!isArchive(answer)) return answer;
    const given = answer.subarray(0, left);
    left = 0;
    return given;
  });
  expect(await paste()).toMatchObject(refusal('was cut after 50 of'));
  expect(installed()).toEqual([]);
});

test('says that nobody answers', async () => {
  const { paste, way } = await world();
  way.close();
  expect(await paste()).toMatchObject(refusal('no answer from 127.0.0.1:'));
});

test('says what a machine of another kind needs, and takes it from npm where that is there', async () => {
  const { paste, installed, bin } = await world();
  rmSync(join(bin, 'uname'));
  script(join(bin, 'uname'), '[ "$1" = -s ] && echo Linux || echo s390x');
  expect(await paste()).toMatchObject(refusal('this machine is linux-s390x'));
  expect(installed()).toEqual([]);
  symlinkSync(which('cp')!, join(bin, 'cp'));
  script(join(bin, 'fetched'), `echo ${process.version}`);
  const fetch = 'for name; do :; done; to=$3/node_modules/$(echo $name | cut -d@ -f1)/bin';
  script(join(bin, 'npm'), `${fetch}; mkdir -p "$to"; cp ${bin}/fetched "$to/node"`);
  expect(await paste()).toMatchObject({ code: 0, stdout: expect.stringContaining('called join') });
});

test('makes no line of an address that a shell would run', async () => {
  const { files } = await world();
  const invitation = { host: '$(id)', port: 1, token: TOKEN, invitationId: 'i' };
  await expect(files.line(invitation)).rejects.toMatchObject({ code: 'BAD_ARGUMENT' });
});

test('the front passes TLS on whole, answers no garbage, and a flood displaces itself', async () => {
  const { doorPort, paste } = await world();
  const dial = () => connect(doorPort, '127.0.0.1').on('error', () => undefined);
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
