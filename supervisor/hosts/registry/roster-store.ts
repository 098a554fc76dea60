/** The roster in the tree, and the cluster's clock. Supervisors of several machines write it: each against a version. */
import { systemAcl } from '../../../actors/client/system-acl.ts';
import { MesozooError } from '../../../protocol/core/errors.ts';
import { treePaths } from '../../../protocol/znodes/paths.ts';
import type {
  ZnodeReplies,
  ZnodeRequest,
  ZnodeRequestName,
} from '../../../protocol/znodes/znode-api.ts';
import type { Connection } from '../../../runtime/nats/client-connection.ts';
import { type Roster, rosterSchema } from './roster.ts';

export interface KnownRoster extends Roster {
  /** Of its znode; -1 while there is none. */
  readonly version: number;
}

/** Of a write that others overtake again and again. */
const TRIES_MAX = 20;
const DEADLINE_MS = 2_000;

export const noRoster = (): KnownRoster => ({ ...rosterSchema.parse({}), version: -1 });

export function rosterFrom(data: Uint8Array | string, version: number): KnownRoster {
  return { ...rosterSchema.parse(JSON.parse(Buffer.from(data).toString())), version };
}

export class RosterStore {
  /** What `nowMs` has given last: whatever had ended by then is over without a further write. */
  lastNowMs = 0;
  private readonly connection: Connection;
  private readonly digest: string;
  private changing: Promise<unknown> = Promise.resolve();

  constructor(connection: Connection, systemSecret: string) {
    this.connection = connection;
    this.digest = `system:${systemSecret}`;
  }

  /** With every write that was answered before. Rejects with MesozooError. */
  async read(): Promise<KnownRoster> {
    const found = await this.ask('get', { path: treePaths.roster }).catch(unless('NO_NODE'));
    return found === undefined ? noRoster() : rosterFrom(found.data ?? '', found.stat.version);
  }

  /** The time that the quorum gives to a write: whichever door asks, and whatever its own clock says. */
  async nowMs(): Promise<number> {
    const path = treePaths.clock;
    const written =
      (await this.ask('set', { path, data: '' }).catch(unless('NO_NODE'))) ??
      (await this.ask('create', { path, acl: systemAcl(this.digest) }).catch(
        unless('NODE_EXISTS'),
      ));
    if (written === undefined) return this.nowMs();
    this.lastNowMs = written.stat.mtimeMs;
    return this.lastNowMs;
  }

  /**
   * Resolves with a roster that has the change. `change` may be called again, also on what it has made itself: a write
   * whose answer was lost is found done. Rejects with what it throws, and with MesozooError.
   */
  change(change: (roster: Roster) => Roster): Promise<KnownRoster> {
    // In turn: a hundred machines that join at once would only overtake each other.
    const changed = this.changing.then(() => this.changeNow(change));
    this.changing = changed.catch(() => undefined);
    return changed;
  }

  private async changeNow(change: (roster: Roster) => Roster): Promise<KnownRoster> {
    for (let tries = 0; tries < TRIES_MAX; tries += 1) {
      const former = await this.read();
      const data = textOf(change(former));
      if (data === textOf(former)) return former;
      const path = treePaths.roster;
      const written = await (former.version < 0
        ? this.ask('create', { path, data, acl: systemAcl(this.digest) })
        : this.ask('set', { path, data, version: former.version })
      ).catch(unless('BAD_VERSION', 'NODE_EXISTS'));
      if (written !== undefined) return rosterFrom(data, written.stat.version);
    }
    throw new MesozooError('TOO_MANY_REQUESTS', 'the machines change all the time: try again');
  }

  private ask<Name extends ZnodeRequestName>(name: Name, request: ZnodeRequest<Name>) {
    return this.connection.ask<ZnodeReplies[Name]>(
      this.connection.subjects.znode(name),
      { ...request, auth: [{ scheme: 'digest', auth: this.digest }] },
      { repeatable: true, deadlineMs: DEADLINE_MS },
    );
  }
}

function textOf(roster: Roster): string {
  return JSON.stringify(rosterSchema.parse(roster));
}

function unless(...codes: readonly MesozooError['code'][]) {
  return (error: unknown): undefined => {
    if (!(error instanceof MesozooError) || !codes.includes(error.code)) throw error;
  };
}
