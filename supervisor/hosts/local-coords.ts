/**
 * Reconciles this host's coords with the quorum: adds the coord that its invitation assigned,
 * removes surplus coords, and gives their lines in `/zookeeper/config` the host's address.
 */

import { MesozooError } from '#protocol/core/errors.ts';
import type { Connection } from '#runtime/nats/client-connection.ts';
import type { DataDirectory } from '../config/data-directory.ts';
import { getKeyring } from '../config/keyring.ts';
import { addMember, removeMember } from '../coords/change.ts';
import { lockCoords, withJoinCompleted, withJoiningCoord } from '../coords/local.ts';
import { type ConfiguredCoord, fetchConfiguration, formatServerLine } from '../coords/members.ts';
import { recordCoordRemoval } from '../coords/removed.ts';
import type { Reporter } from '../core/reporter.ts';
import { readEnrollment } from './model/enrollment.ts';
import { bracketIpv6, formatHostPort } from './model/ports.ts';
import type { Host, HostRegistry } from './model/registry.ts';
import { HostRegistryStore } from './registry/store.ts';

export interface LocalCoordsDeps {
  readonly data: DataDirectory;
  readonly reporter: Reporter;
  readonly connection: Connection;
  /**
   * The coords that the invitation assigned. `mesozoo coord add` is responsible for adding any
   * other.
   */
  readonly invitedCoords: readonly number[];
  /** By coord. Each address is stated once, because the quorum keeps one that an operator wrote. */
  readonly statedAddresses: Map<number, string>;
  /** Returns the address at which a coord serves ZooKeeper clients. */
  getClientAddress(coord: number): { readonly host: string; readonly port: number };
}

/**
 * Rejects with MesozooError, for example while `mesozoo coord` holds the lock. The caller retries.
 */
export async function reconcileLocalCoords(
  { data, reporter, connection, getClientAddress, invitedCoords, statedAddresses }: LocalCoordsDeps,
  registry: HostRegistry,
  local: Host,
): Promise<void> {
  const address = bracketIpv6(local.address);
  const formatLine = (coord: number, role: string) => {
    const { host, port } = getClientAddress(coord);
    const clientHost = host === '0.0.0.0' || host === '::' ? local.address : host;
    return formatServerLine(coord, role, address, formatHostPort(clientHost, port));
  };
  const unlock = await lockCoords(data);
  try {
    const { lastNumber, joining } = data.readCoords();
    // Keep the local counter current, because `mesozoo coord add` assigns the next number from it.
    if (lastNumber < registry.lastCoordNumber)
      data.recordCoords({ ...data.readCoords(), lastNumber: registry.lastCoordNumber });
    if (joining !== undefined && invitedCoords.includes(joining)) {
      await addMember(connection, formatLine(joining, 'participant'));
      data.recordCoords(withJoinCompleted(data.readCoords()));
      reporter.success('coord', `${joining} is a member of the quorum`);
    }
    const members = await fetchConfiguration(connection);
    for (const { number, votes, host, clients } of members) {
      // A published address may be an operator's. The first host's coords announce their own.
      if (!invitedCoords.includes(number) || clients !== undefined) continue;
      if (host === address || statedAddresses.get(number) === address) continue;
      await addMember(connection, formatLine(number, votes ? 'participant' : 'observer'));
      statedAddresses.set(number, address);
    }
    for (const coord of findSurplusCoords(local, registry, members)) {
      await removeMember(connection, coord, true);
      recordCoordRemoval(data, coord);
      reporter.success(
        'coord',
        `${coord} was removed, so that the quorum survives the loss of this host`,
      );
    }
  } finally {
    unlock();
  }
}

/**
 * Returns the local coords to remove. Once three hosts have voters, no host may have half of the
 * votes: the first host starts with three coords, and losing it would stop three of five. Such a
 * host keeps one coord.
 */
export function findSurplusCoords(
  local: Host,
  { hosts }: Pick<HostRegistry, 'hosts'>,
  members: readonly Pick<ConfiguredCoord, 'number' | 'votes'>[],
): number[] {
  const voters = members.filter(({ votes }) => votes).map(({ number }) => number);
  const listVoters = ({ coords }: Host) => coords.filter((coord) => voters.includes(coord));
  const voting = hosts.filter((each) => !each.leaving && listVoters(each).length > 0);
  return voting.length >= 3 && 2 * listVoters(local).length >= voters.length
    ? listVoters(local).slice(1)
    : [];
}

/**
 * Rejects with BAD_REQUEST if a further voter on this host would be surplus. The supervisor would
 * remove it at once, and an operator who then removes the coord that it was to replace would leave
 * the quorum one vote short.
 */
export async function assertRoomForVoter(
  connection: Connection,
  data: DataDirectory,
): Promise<void> {
  const id = readEnrollment(data)?.id;
  if (id === undefined) return;
  const store = new HostRegistryStore(connection, () => getKeyring(data.peekSecrets()));
  const { hosts } = await store.read();
  const local = hosts.find((host) => host.id === id);
  if (local === undefined) return;
  const { present, joining } = withJoiningCoord(data.readCoords());
  const others = (await fetchConfiguration(connection)).filter(({ number }) => number !== joining);
  const members = [...others, { number: joining, votes: true }];
  const surplus = findSurplusCoords({ ...local, coords: [...present] }, { hosts }, members);
  if (surplus.includes(joining))
    throw new MesozooError(
      'BAD_REQUEST',
      `with another coord, the quorum would not survive the loss of ${local.name}: ` +
        'add a host with "mesozoo host invite --coord", or use --observer. ' +
        "To replace this host's coord, remove it first",
    );
}
