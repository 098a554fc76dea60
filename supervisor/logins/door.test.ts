/** The door and its caller, on the real file system. */
import { chmodSync, existsSync, mkdirSync, rmSync, symlinkSync, writeFileSync } from 'node:fs';
import { connect } from 'node:net';
import { join } from 'node:path';
import { afterEach, beforeEach, expect, onTestFinished, test } from 'vitest';
import { MesozooError } from '../../protocol/core/errors.ts';
import {
  doorAddress,
  messagesOf,
  PROOF_MODE,
  proofName,
  proveAccount,
  send,
} from '../../runtime/auth/account-proof.ts';
import { ownAccount } from '../../runtime/auth/own-account.ts';
import { freePort } from '../../tests/support/nats-server.ts';
import { type LoginOfAccount, openDoor } from './door.ts';

const password = `u_${'0'.repeat(40)}`;
const patiently = { patienceMs: 30_000 };
let port: number;
let door: { close(): void };
let loginOf: LoginOfAccount;
let proven: [number, string | undefined][];

beforeEach(async () => {
  port = await freePort();
  proven = [];
  loginOf = async () => ({ user: ownAccount(), password });
  door = await openDoor(port, (uid, owner) => {
    proven.push([uid, owner]);
    return loginOf(uid, owner);
  });
});
afterEach(() => door.close());

async function knock() {
  const socket = connect(doorAddress(port));
  const next = messagesOf(socket);
  send(socket, {});
  const directory = (await next())!.directory as string;
  onTestFinished(() => rmSync(directory, { recursive: true, force: true }));
  return { socket, next, directory };
}

test('an account gets its login, or is told why not', async () => {
  expect(await proveAccount(port, patiently)).toEqual({ user: ownAccount(), password });
  loginOf = () => Promise.reject(new MesozooError('AUTH_FAILED', 'he was removed'));
  await expect(proveAccount(port, { ...patiently, owner: 'ci' })).rejects.toThrow('he was removed');
  expect(proven).toEqual([
    [process.getuid!(), undefined],
    [process.getuid!(), 'ci'],
  ]);
});

test.each<[string, (proof: string, directory: string) => void]>([
  ['nothing', () => undefined],
  ['a file', (proof) => writeFileSync(proof, '', { mode: PROOF_MODE })],
  [
    'a link to a good proof',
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
    "the proof for another cluster's door",
    (_, directory) => mkdirSync(join(directory, proofName(port + 1)), PROOF_MODE),
  ],
])('%s proves no account', async (_, make) => {
  const { socket, next, directory } = await knock();
  make(join(directory, proofName(port)), directory);
  send(socket, {});
  expect(await next()).toMatchObject({ error: { code: 'AUTH_FAILED' } });
  expect(proven).toEqual([]);
});

test("a stranger's door cannot make us its own user", async () => {
  loginOf = async () => ({ user: 'mallory', password });
  expect(await proveAccount(port, patiently)).toBeUndefined();
});

test('who says nonsense or goes away leaves nothing behind', async () => {
  for (const words of ['no JSON\n', 'x'.repeat(10_000), '']) {
    const { socket, directory } = await knock();
    socket.end(words);
    await expect.poll(() => existsSync(directory)).toBe(false);
  }
  expect(proven).toEqual([]);
});

test('a flood displaces itself', async () => {
  const oldest = await knock();
  for (let count = 0; count < 256; count += 1) await knock();
  expect(await oldest.next()).toBeUndefined();
  expect(await proveAccount(port, patiently)).toBeDefined();
});

test('a port has one door, and one without a door is no error', async () => {
  await expect(openDoor(port, loginOf)).rejects.toMatchObject({ code: 'PORT_TAKEN' });
  expect(await proveAccount(await freePort(), patiently)).toBeUndefined();
});
