/**
 * `mesozoo up --server`: tells a host the new addresses of servers that it cannot reach. A wrong one
 * discloses nothing, because servers prove their identity with their keys.
 */
import { rmSync } from 'node:fs';
import { z } from 'zod';
import { hostAddress } from '#protocol/cluster/host-api.ts';
import { MesozooError } from '#protocol/core/errors.ts';
import type { DataDirectory } from '../../config/data-directory.ts';
import { type Enrollment, readEnrollment } from '../model/enrollment.ts';
import type { Server } from '../model/registry.ts';

/** Addresses by host id. The supervisor moves them to `host.json`, of which it is the only writer. */
const FILE = 'moved-servers.json';

type KnownServers = Enrollment['servers'];

/** `text` is `NAME=ADDRESS,…`, or the address of the only other server. Throws BAD_ARGUMENT. */
export function writeMovedServers(data: DataDirectory, text: string): void {
  const local = readEnrollment(data);
  const servers = local?.servers ?? [];
  const others = servers.filter(({ id }) => id !== local!.id);
  const refuse = (reason: string) => new MesozooError('BAD_ARGUMENT', `--server: ${reason}`);
  if (others.length === 0)
    throw refuse(`the host in ${data.path} knows no other server; --address sets its own address`);
  // The own name is accepted, so that all hosts can get the same option.
  const names = servers.map(({ id }) => id.slice(0, id.lastIndexOf('-')));
  const moved = text.split(',').map((entry) => {
    const [, name, address] = /^(?:(.*)=)?(.*)$/s.exec(entry)!;
    const server =
      name === undefined && others.length === 1 ? others[0] : servers[names.indexOf(name!)];
    if (server === undefined)
      throw refuse(`expected NAME=ADDRESS with one of ${names.join(', ')} (given: ${entry})`);
    const { error } = hostAddress.safeParse(address);
    if (error !== undefined) throw refuse(`${error.issues[0]!.message} (given: ${entry})`);
    return [server.id, address];
  });
  data.write(FILE, { ...readMovedServers(data), ...Object.fromEntries(moved) });
}

/** Passes the changed list to `save`, if there is one. Rejects with WRONG_DATA_DIRECTORY. */
export async function takeMovedServers(
  data: DataDirectory,
  known: KnownServers,
  save: (servers: KnownServers) => Promise<void>,
): Promise<void> {
  const moved = readMovedServers(data);
  if (moved === undefined) return;
  rmSync(data.resolve(FILE));
  await save(
    known.map((server) => {
      const address = moved[server.id] ?? server.address;
      if (address === server.address) return server;
      return { ...server, address, listedAddress: server.listedAddress ?? server.address };
    }),
  );
}

/** An operator's address holds until the registry changes, which may need the route to it. */
export function mergeServers(listed: readonly Server[], known: KnownServers): KnownServers {
  return listed.map(
    (server) =>
      known.find(({ id, listedAddress }) => id === server.id && listedAddress === server.address) ??
      server,
  );
}

function readMovedServers(data: DataDirectory) {
  return data.readValid(FILE, z.record(z.string(), hostAddress), 'delete it');
}
