/** The coords of this machine as one of several: one that has come with it becomes a member, and too many become one. */

import type { Terminal } from '../../cli/up/terminal.ts';
import type { Connection } from '../../runtime/nats/client-connection.ts';
import type { DataDirectory } from '../config/data-directory.ts';
import { bringIn, takeOut } from '../coords/change.ts';
import { joined, lockCoords, without } from '../coords/local.ts';
import { askConfiguration, type ConfiguredCoord, serverLineOf } from '../coords/members.ts';
import { bracketed, hostAndPort } from './ports.ts';
import type { Machine, Roster } from './registry/roster.ts';

export interface OwnCoordsDeps {
  readonly data: DataDirectory;
  readonly terminal: Terminal;
  readonly connection: Connection;
  /** Those that its invitation has brought: any other is for `mesozoo coord add` to bring in. */
  readonly cameWith: readonly number[];
  /** Where clients of ZooKeeper reach the coord of this number. */
  clientsOf(coord: number): { readonly host: string; readonly port: number };
}

/** Rejects with MesozooError, also while `mesozoo coord` is at work here: it is to be tried again. */
export async function settleCoords(
  { data, terminal, connection, clientsOf, cameWith }: OwnCoordsDeps,
  roster: Roster,
  own: Machine,
): Promise<void> {
  const unlock = await lockCoords(data);
  try {
    const { given, joining } = data.coords();
    // `mesozoo coord add` takes the next number.
    if (given < roster.coordsGiven)
      data.recordCoords({ ...data.coords(), given: roster.coordsGiven });
    if (joining !== undefined && cameWith.includes(joining)) {
      const { host, port } = clientsOf(joining);
      const clients = hostAndPort(host === '0.0.0.0' || host === '::' ? own.address : host, port);
      const line = serverLineOf(joining, 'participant', bracketed(own.address), clients);
      await bringIn(connection, line);
      data.recordCoords(joined(data.coords()));
      terminal.done('coord', `${joining} is a member of the quorum`);
    }
    for (const coord of surplusOf(own, roster, await askConfiguration(connection))) {
      await takeOut(connection, coord, true);
      data.recordCoords(without(data.coords(), coord));
      terminal.done('coord', `${coord} has left, so that the quorum outlives this machine`);
    }
  } finally {
    unlock();
  }
}

/**
 * From three machines with votes on, none may have half of them: the first machine has three, and its loss would stop
 * three of five. It keeps one then.
 */
export function surplusOf(
  own: Machine,
  { machines }: Pick<Roster, 'machines'>,
  members: readonly Pick<ConfiguredCoord, 'number' | 'votes'>[],
): number[] {
  const voters = members.filter(({ votes }) => votes).map(({ number }) => number);
  const votesOf = ({ coords }: Machine) => coords.filter((coord) => voters.includes(coord));
  const voting = machines.filter((each) => !each.leaving && votesOf(each).length > 0);
  return voting.length >= 3 && 2 * votesOf(own).length >= voters.length
    ? votesOf(own).slice(1)
    : [];
}
