/** Test helpers: users, and requests with and without their logins. */

import { treePaths } from '#protocol/znodes/paths.ts';
import { systemAcl } from '../../client/system-acl.ts';
import { derivePassword } from '../../shared/auth/user-password.ts';
import { type Body, type Cluster, SYSTEM_DIGEST } from './cluster.ts';

export const LOCAL_SECRET = `local:${derivePassword(SYSTEM_DIGEST, 'local', '')}`;

export function toAuth(secret: string | undefined): Body {
  return secret === undefined ? {} : { auth: [{ scheme: 'digest', auth: secret }] };
}

/** Returns a function that sends a znode request without a session. */
export function connectAs(cluster: Cluster, secret?: string) {
  const client = cluster.client();
  return (name: string, body: Body) =>
    client.requestWithRetry(`mz.znode.${name}`, { ...body, ...toAuth(secret) });
}

/** Creates or replaces a record as a master does, and waits until every coord acts on it. */
export function writeRecord(cluster: Cluster, path: string, record: unknown): void {
  const system = connectAs(cluster, SYSTEM_DIGEST);
  const acl = systemAcl(SYSTEM_DIGEST);
  for (const each of [path.slice(0, path.lastIndexOf('/')), path])
    system('create', { path: each, acl });
  system('set', { path, data: JSON.stringify(record) });
  cluster.run(1000);
}

/** Returns the user's `name:password`. */
export function writeUser(cluster: Cluster, name: string, fields: Body = {}): string {
  const record = {
    account: name,
    groups: [],
    nonce: 'n',
    isOperator: false,
    addedAtMs: 0,
    ...fields,
  };
  writeRecord(cluster, `${treePaths.users}/${name}`, record);
  return `${name}:${derivePassword(SYSTEM_DIGEST, name, record.nonce)}`;
}
