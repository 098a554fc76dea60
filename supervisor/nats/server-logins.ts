/**
 * The logins of the supervisor and its children. Only this host knows them, and only its loopback
 * NATS server accepts them, so a rotation need not disconnect any server
 * (docs/design/access.md#secret-rotation).
 */
import { mkdirSync } from 'node:fs';
import { z } from 'zod';
import { rolePermissions } from '#protocol/nats/permissions.ts';
import { DEFAULT_CLUSTER } from '#runtime/nats/cluster-name.ts';
import { type DataDirectory, generateSecret } from '../config/data-directory.ts';
import { readReplyPrefixes } from '../config/options.ts';
import type { NatsSection } from './configuration.ts';

const FILE = 'nats/server-logins.json';
const role = z.enum(['coord', 'master', 'agent']);
const schema = z.record(role, z.object({ user: z.string(), password: z.string() }));
export type ServerLogins = z.output<typeof schema>;

/**
 * Generates new logins at every start, unless the supervisor adopts running children in an upgrade.
 * Throws WRONG_DATA_DIRECTORY.
 */
export function openServerLogins(data: DataDirectory, adoptsChildren: boolean): ServerLogins {
  const previous = adoptsChildren && data.readValid(FILE, schema, 'restart this host');
  if (previous) return previous;
  // No user name can contain a slash.
  const generate = (name: string) => ({ user: `host/${name}`, password: generateSecret() });
  const logins = { coord: generate('coord'), master: generate('master'), agent: generate('agent') };
  mkdirSync(data.resolve('nats'), { recursive: true, mode: 0o700 });
  data.write(FILE, logins);
  return logins;
}

export function buildServersSection(logins: ServerLogins): NatsSection {
  const innerLogins = role.options.map((name) => ({
    ...logins[name],
    permissions: rolePermissions(name, DEFAULT_CLUSTER, readReplyPrefixes()),
  }));
  return { innerLogins };
}
