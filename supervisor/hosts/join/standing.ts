/** How a machine stands with its cluster, heard at the doors of the others: they answer when it changes. */
import { createHash } from 'node:crypto';
import { readFileSync } from 'node:fs';
import { setTimeout as pause } from 'node:timers/promises';
import { MesozooError } from '../../../protocol/core/errors.ts';
import type { DataDirectory } from '../../config/data-directory.ts';
import { portsOf } from '../ports.ts';
import { machineWithKey, serversOf } from '../registry/roster.ts';
import type { KnownRoster } from '../registry/roster-store.ts';
import {
  type DoorReplies,
  type DoorRequest,
  type DoorRequestName,
  NEWS_WAIT_MS,
  type Standing,
} from './door-api.ts';
import { askDoor } from './door-client.ts';
import { type Enrolment, tlsPathsOf } from './enrolment.ts';

const AGAIN_MS = 1_000;

/** What a door tells the machine with this key. */
export function standingOf(roster: KnownRoster, publicKey: string): Standing {
  const machine = machineWithKey(roster, publicKey);
  const told = {
    state: machine === undefined ? 'left' : machine.leaving === undefined ? 'joined' : 'leaving',
    servers: machine === undefined ? [] : serversOf(roster),
    ...(machine?.leaving?.problem !== undefined && { problem: machine.leaving.problem }),
  } as const;
  const digest = createHash('sha256').update(JSON.stringify(told)).digest('hex');
  return { ...told, version: roster.version, digest };
}

/** The doors of a cluster, asked with the certificate of this machine. */
export class Doors {
  private readonly own: { readonly key: string; readonly cert: string };
  private readonly enrolment: () => Enrolment;
  private turn = 0;

  constructor(data: DataDirectory, enrolment: () => Enrolment) {
    const { key, cert } = tlsPathsOf(data);
    this.own = { key: readFileSync(key, 'utf8'), cert: readFileSync(cert, 'utf8') };
    this.enrolment = enrolment;
  }

  /** One after the other, until one answers; its own only where there is no other. Rejects as `askDoor`. */
  async ask<Name extends DoorRequestName>(
    name: Name,
    request: DoorRequest<Name>,
    options?: Parameters<typeof askDoor>[3],
  ): Promise<DoorReplies[Name]> {
    const enrolment = this.enrolment();
    const others = enrolment.servers.filter(({ id }) => id !== enrolment.id);
    const servers = others.length > 0 ? others : [enrolment];
    for (let left = servers.length - 1; ; left -= 1) {
      const server = servers[this.turn % servers.length]!;
      const door = { host: server.address, port: portsOf(server).door, key: enrolment.clusterKey };
      try {
        return await askDoor({ ...door, own: this.own }, name, () => request, options);
      } catch (error) {
        const { code, definite } = error as MesozooError;
        const isRefusal = definite && code !== 'WRONG_CLUSTER_KEY' && code !== 'UNAVAILABLE';
        if (isRefusal || options?.signal?.aborted) throw error;
        this.turn += 1;
        if (left === 0) throw error;
      }
    }
  }

  /** Every change, until `signal`; whatever keeps doors from answering is waited out. */
  async *standings(signal: AbortSignal): AsyncGenerator<Standing> {
    let known: string | undefined;
    while (!signal.aborted) {
      const standing = await this.ask(
        'standing',
        { known },
        { waitMs: NEWS_WAIT_MS, signal },
      ).catch((error: unknown) => {
        if (!(error instanceof MesozooError)) throw error;
      });
      const isNews = standing !== undefined && standing.digest !== known;
      if (isNews && standing.version >= this.enrolment().version) {
        known = standing.digest;
        yield standing;
        continue;
      }
      // This one may be cut off from the rest.
      this.turn += 1;
      await pause(AGAIN_MS, undefined, { signal }).catch(() => undefined);
    }
  }
}
