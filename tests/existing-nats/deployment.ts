/** NATS servers as other people configure them. All end with the test. */
import { type ChildProcess, spawn } from 'node:child_process';
import { once } from 'node:events';
import { mkdtempSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { createAccount, createOperator, createUser, type KeyPair } from 'nkeys.js';
import { expect, onTestFinished } from 'vitest';
import { latestNats } from '../hosts/latest-nats.ts';
import { reservePort } from '../support/nats-server.ts';

export const PATIENT = { timeout: 60_000 };
export const passwords = { JOBS_PASSWORD: 'hidden-jobs', APP_PASSWORD: 'hidden-app' };

export function createDirectory(): string {
  const directory = mkdtempSync(join(tmpdir(), 'mesozoo-existing-nats-'));
  onTestFinished(() => rmSync(directory, { recursive: true, force: true }));
  return directory;
}

/** Returns the block of the guide that sets `key`. */
export function readGuideSetting(key: 'accounts' | 'permissions'): string {
  const guide = readFileSync(join(import.meta.dirname, '../../docs/operations/nats.md'), 'utf8');
  return new RegExp(`^${key}: \\{.*?^\\}`, 'ms').exec(guide)![0];
}

export async function startNode(settings = '') {
  const [port, httpPort] = [await reservePort(), await reservePort()];
  const file = join(createDirectory(), 'nats.conf');
  writeFileSync(file, `listen: "127.0.0.1:${port}"\nhttp: "127.0.0.1:${httpPort}"\n${settings}\n`);
  let child: ChildProcess;
  let exited: Promise<unknown>;
  let log = '';
  const node = {
    host: `127.0.0.1:${port}`,
    readLog: () => log,
    async start() {
      log = '';
      child = spawn(latestNats.path, ['-c', file], { env: passwords });
      exited = once(child, 'exit');
      child.stderr!.on('data', (text) => {
        log += text;
      });
      await expect.poll(() => log, PATIENT).toContain('Server is ready');
    },
    async kill() {
      child.kill('SIGKILL');
      await exited;
    },
    enterLameDuckMode: () => child.kill('SIGUSR2'),
    async readCounts() {
      const response = await fetch(`http://127.0.0.1:${httpPort}/varz`);
      return (await response.json()) as Record<'connections' | 'remotes' | 'leafnodes', number>;
    },
  };
  onTestFinished(node.kill);
  await node.start();
  return node;
}

/** Returns the settings of a server in operator mode, and a way to issue `.creds` files for it. */
export function createOperatorMode() {
  const [operator, account] = [createOperator(), createAccount()];
  const unlimited = { subs: -1, data: -1, payload: -1 };
  const limits = { ...unlimited, conn: -1, wildcards: true };
  const accountJwt = signJwt(operator, account, { type: 'account', limits });
  return {
    settings: `operator: "${signJwt(operator, operator, { type: 'operator' })}"
resolver: MEMORY
resolver_preload: { ${account.getPublicKey()}: "${accountJwt}" }`,
    writeCreds(file: string, lifetimeSeconds = 3600): void {
      const user = createUser();
      const jwt = signJwt(account, user, { type: 'user', ...unlimited }, lifetimeSeconds);
      const block = (name: string, text: string) =>
        `-----BEGIN ${name}-----\n${text}\n------END ${name}------\n\n`;
      const seed = Buffer.from(user.getSeed()).toString();
      writeFileSync(file, block('NATS USER JWT', jwt) + block('USER NKEY SEED', seed), {
        mode: 0o600,
      });
    },
  };
}

function signJwt(issuer: KeyPair, subject: KeyPair, nats: object, lifetimeSeconds = 3600): string {
  const nowSeconds = Math.floor(Date.now() / 1000);
  const claims = {
    iat: nowSeconds,
    exp: nowSeconds + lifetimeSeconds,
    iss: issuer.getPublicKey(),
    sub: subject.getPublicKey(),
    nats: { ...nats, version: 2 },
  };
  const signed = [{ typ: 'JWT', alg: 'ed25519-nkey' }, claims]
    .map((part) => Buffer.from(JSON.stringify(part)).toString('base64url'))
    .join('.');
  return `${signed}.${Buffer.from(issuer.sign(Buffer.from(signed))).toString('base64url')}`;
}
