/** Tests the login server and its client on the real file system. */
import { chmodSync, existsSync, mkdirSync, rmSync, symlinkSync, writeFileSync } from 'node:fs';
import { connect, createServer } from 'node:net';
import { join } from 'node:path';
import { afterEach, beforeEach, expect, onTestFinished, test } from 'vitest';
import { MesozooError } from '#protocol/core/errors.ts';
import { getCurrentAccount } from '#runtime/auth/current-account.ts';
import {
  createMessageReader,
  getLoginSocketAddress,
  getProofName,
  PROOF_MODE,
  proveAccount,
  send,
} from '#runtime/auth/local-auth.ts';
import { reservePort } from '#tests/support/nats-server.ts';
import { type LoginResolver, openLoginSocket, startLoginServer } from './login-server.ts';

const password = `u_${'0'.repeat(40)}`;
const options = { timeoutMs: 30_000 };
let port: number;
let server: { close(): void };
let loginOf: LoginResolver;
let proven: [number, string | undefined][];

beforeEach(async () => {
  port = await reservePort();
  proven = [];
  loginOf = async () => ({ user: getCurrentAccount(), password });
  server = await startLoginServer(port, (uid, owner) => {
    proven.push([uid, owner]);
    return loginOf(uid, owner);
  });
});
afterEach(() => server.close());

async function requestChallenge() {
  const socket = connect(getLoginSocketAddress(port));
  const next = createMessageReader(socket);
  send(socket, {});
  const directory = (await next())!.directory as string;
  onTestFinished(() => rmSync(directory, { recursive: true, force: true }));
  return { socket, next, directory };
}

test('an account gets its login, or the reason for the refusal', async () => {
  expect(await proveAccount(port, options)).toEqual({ user: getCurrentAccount(), password });
  loginOf = () => Promise.reject(new MesozooError('AUTH_FAILED', 'the user was removed'));
  await expect(proveAccount(port, { ...options, owner: 'ci' })).rejects.toThrow(
    'the user was removed',
  );
  expect(proven).toEqual([
    [process.getuid!(), undefined],
    [process.getuid!(), 'ci'],
  ]);
});

test.each<[string, (proof: string, directory: string) => void]>([
  ['nothing', () => undefined],
  ['a file', (proof) => writeFileSync(proof, '', { mode: PROOF_MODE })],
  [
    'a link to a valid proof',
    (proof, directory) => {
      mkdirSync(join(directory, 'good'), PROOF_MODE);
      symlinkSync(join(directory, 'good'), proof);
    },
  ],
  [
    'a directory that others could have moved here',
    (proof) => {
      mkdirSync(proof);
      chmodSync(proof, 0o1777);
    },
  ],
  ['a directory that was made for something else', (proof) => mkdirSync(proof, 0o700)],
  [
    "the proof for another cluster's port",
    (_, directory) => mkdirSync(join(directory, getProofName(port + 1)), PROOF_MODE),
  ],
])('%s is not a valid proof', async (_, make) => {
  const { socket, next, directory } = await requestChallenge();
  make(join(directory, getProofName(port)), directory);
  send(socket, {});
  expect(await next()).toMatchObject({ error: { code: 'AUTH_FAILED' } });
  expect(proven).toEqual([]);
});

test('the client ignores a login for another user from a rogue server', async () => {
  loginOf = async () => ({ user: 'mallory', password });
  expect(await proveAccount(port, options)).toBe('notIssued');
});

test('a client that sends garbage or disconnects leaves no directory behind', async () => {
  for (const garbage of ['no JSON\n', 'x'.repeat(10_000), '']) {
    const { socket, directory } = await requestChallenge();
    socket.end(garbage);
    await expect.poll(() => existsSync(directory)).toBe(false);
  }
  expect(proven).toEqual([]);
});

test('a connection flood evicts the oldest connection', async () => {
  const oldest = await requestChallenge();
  for (let count = 0; count < 256; count += 1) await requestChallenge();
  expect(await oldest.next()).toBeUndefined();
  expect(await proveAccount(port, options)).toMatchObject({ password });
});

test('a server that closes during a login has given no answer', async () => {
  loginOf = async () => void server.close();
  expect(await proveAccount(port, options)).toBe('noAnswer');
});

test.each([
  ['has dropped the caller', '', 'noAnswer'],
  ['has another /tmp', '{"error":{}}\n', 'notIssued'],
])('the directory is missing, because the server %s', async (_, reply, outcome) => {
  const otherPort = await reservePort();
  const other = createServer((socket) => {
    socket.on('error', () => socket.destroy());
    socket.resume().end(`{"directory":"/proc/missing"}\n${reply}`);
  }).listen(getLoginSocketAddress(otherPort));
  onTestFinished(() => void other.close());
  expect(await proveAccount(otherPort, options)).toBe(outcome);
});

test('a caller waits at a socket that is not served yet', async () => {
  port = await reservePort();
  const early = await openLoginSocket(port);
  onTestFinished(early.close);
  const { socket, next, directory } = await requestChallenge();
  mkdirSync(join(directory, getProofName(port)), PROOF_MODE);
  send(socket, {});
  await expect.poll(() => existsSync(directory), { timeout: 30_000 }).toBe(false);
  early.serve(loginOf);
  expect(await next()).toMatchObject({ login: { password } });
});

test('a port has one login server, and a port without one is not an error', async () => {
  await expect(startLoginServer(port, loginOf)).rejects.toMatchObject({ code: 'PORT_TAKEN' });
  expect(await proveAccount(await reservePort(), options)).toBe('noSocket');
});
