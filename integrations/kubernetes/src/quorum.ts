/** The adapter's znodes, over `mz.znode.*`. There is no session, so reads are linearizable. */
import { execFile } from 'node:child_process';
import { X509Certificate } from 'node:crypto';
import { join } from 'node:path';
import { setTimeout as pause } from 'node:timers/promises';
import { promisify } from 'node:util';
import { connect } from '@nats-io/transport-node';
import { createEtcdError, FatalError } from './errors.ts';
import type { Login } from './login.ts';

export const PAGE_SIZE = 500;
const CLONE = join(import.meta.dirname, '../../..');
const CLUSTER = process.env.MESOZOO_CLUSTER || 'mz';
/** A request to a coord that dies is lost, so the first attempts are short. */
const TIMEOUTS_MS = [500, 1000, 2000, 4000, 8000];
const TRANSIENT_CODES = ['UNAVAILABLE', 'NOT_LEADER', 'TOO_MANY_REQUESTS'];

type Reply<Body> = Body & { error?: { code: string; message: string; definite: boolean } };
export type Quorum = Awaited<ReturnType<typeof connectQuorum>>;

/** Paths are relative to `root`. Each method rejects with etcd's timeout, or with a FatalError. */
export async function connectQuorum(login: Login, root: string) {
  let nats = await connectNats();

  /** With `wasResent`, an earlier copy of the request may have been applied, or may still be. */
  async function request<Body>(name: string, fields: object, expectedCodes: string[] = []) {
    const payload = JSON.stringify({ ...fields, auth: login.auth });
    for (const [attempt, timeout] of TIMEOUTS_MS.entries()) {
      // The connection ends only if its password is refused, as after a rotation.
      if (nats.isClosed()) nats = await connectNats();
      const nextAttemptMs = performance.now() + timeout;
      const reply = await nats
        .request(`${CLUSTER}.znode.${name}`, payload, { timeout })
        .then((message) => ({ ...message.json<Reply<Body>>(), wasResent: attempt > 0 }))
        .catch(() => undefined);
      if (reply && (!reply.error || expectedCodes.includes(reply.error.code))) return reply;
      if (reply?.error?.definite && !TRANSIENT_CODES.includes(reply.error.code))
        throw new FatalError(`the quorum refused ${name} in ${root}: ${reply.error.message}`);
      await pause(Math.max(0, nextAttemptMs - performance.now()));
    }
    console.error('The quorum does not answer; "mesozoo doctor" may show why.');
    throw createEtcdError('timeout');
  }

  return {
    /** The reply has an `error` if a znode to create exists, or one to delete does not. */
    commit: (operations: readonly object[]) =>
      request('multi', { operations }, ['NO_NODE', 'NODE_EXISTS']),
    toDelete: (path: string) => ({ op: 'delete', path: root + path }),
    toCreate(path: string, data?: Buffer): object {
      const dataBase64 = data && login.encrypt(data).toString('base64');
      return { op: 'create', path: root + path, dataBase64, acl: login.acl };
    },
    async list(path: string, after?: string): Promise<string[]> {
      const fields = { path: root + path, after, limit: PAGE_SIZE };
      return (await request<{ children: string[] }>('children', fields)).children;
    },
    /** Returns the data of as many of the first znodes as fit into a reply; null if one is missing. */
    async read(some: readonly string[]): Promise<(Buffer | null)[]> {
      const paths = some.map((path) => root + path);
      const reply = await request<{ found: ({ dataBase64: string } | null)[] }>('get.bulk', {
        paths,
      });
      return reply.found.map(
        (data) => data && login.decrypt(Buffer.from(data.dataBase64, 'base64')),
      );
    },
    /** Anybody may create a child of `/`, and so prepare a root with a wider ACL. */
    async verifyOwner(): Promise<void> {
      const { acl } = await request<{ acl?: Login['acl'] }>('acl.get', { path: root }, ['NO_AUTH']);
      const remedy = "copy the first adapter's --login file, or choose another --root";
      if (!acl?.every(({ id }) => id === login.acl[0]!.id))
        throw new FatalError(`${root} belongs to another login: ${remedy}`);
    },
  };
}

/** Asks the `mesozoo` command, which knows the local cluster and can log an account in. */
async function connectNats() {
  const whoami = ['whoami', '--credentials', '--json'];
  const { stdout, stderr } = await promisify(execFile)('cli/mesozoo', whoami, { cwd: CLONE }).catch(
    (error) => error,
  );
  // Without a login, the command fails, but prints the address.
  if (!stdout) throw new FatalError(stderr.trim());
  const { url, user, password: pass, inboxPrefix, ca } = JSON.parse(stdout);
  const servers = url.split(',').map((server: string) => server.replace(/^.*@/, ''));
  const tls = url.includes('tls://') ? readCa(ca ?? process.env.MESOZOO_CA) : undefined;
  const options = { maxReconnectAttempts: -1, pingInterval: 5000 };
  return connect({ servers, tls, user, pass, inboxPrefix, ...options });
}

/** `value` is a path, or DER certificates in base64 as `mesozoo whoami --env` prints them. */
function readCa(value = '') {
  if (value === '' || value.startsWith('/')) return { caFile: value || undefined };
  const toPem = (der: Buffer): string => {
    const first = der.length > 0 && new X509Certificate(der);
    return first ? first.toString() + toPem(der.subarray(first.raw.length)) : '';
  };
  return { ca: toPem(Buffer.from(value, 'base64')) };
}
