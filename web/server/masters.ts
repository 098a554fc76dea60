/** Which masters there are, from their znodes: a page goes on with another one when its own is gone. */

import { addressIn, type MasterAddress } from '../../actors/master/leadership/master-info.ts';
import type { Clock } from '../../actors/ports/actor.ts';
import { isLoopback } from '../../actors/shared/http/server.ts';
import { subjectsOf } from '../../protocol/nats/subjects.ts';
import { treePaths } from '../../protocol/znodes/paths.ts';
import type { ZnodeReplies } from '../../protocol/znodes/znode-api.ts';
import type { Session } from '../model/link-wire.ts';
import type { Questions } from './questions.ts';

export interface MastersDeps {
  readonly questions: Questions;
  readonly clock: Clock;
  readonly cluster: string;
  readonly masterId: string;
}

const FRESH_MS = 1_000;
/** A page is served without a quorum too. */
const PATIENCE_MS = 400;
const MASTERS_MAX = 16;

export class Masters {
  private readonly deps: MastersDeps;
  private known: readonly (MasterAddress & { readonly masterId: string })[] = [];
  private last: { readonly atMs: number; readonly done: Promise<void> } | undefined;

  constructor(deps: MastersDeps) {
    this.deps = deps;
  }

  /** Where no coord answers, what was known stays. */
  look(): Promise<void> {
    const atMs = this.deps.clock.monotonicMs();
    if (this.last === undefined || atMs - this.last.atMs >= FRESH_MS)
      this.last = { atMs, done: this.read() };
    return this.last.done;
  }

  /** `host`: by which a browser has come here; `isNear`: over loopback. */
  seenFrom(host: string, isNear: boolean): Session['masters'] {
    const name = host.replace(/:\d+$/, '');
    const own = this.known.find(({ masterId }) => masterId === this.deps.masterId);
    return this.known.map(({ masterId, hostname, ip, port }) => {
      // As with docker-compose.yml: each master's port is published on the browser's machine.
      const isPublished = isLoopback(name) && !isNear && port !== own?.port;
      const isHere = isPublished || (hostname === own?.hostname && ip === own.ip);
      const names = isHere ? [name] : [...new Set([hostname, ip])].map(inUrl);
      return { masterId, hosts: names.map((each) => `${each}:${port}`) };
    });
  }

  private async read(): Promise<void> {
    const { questions, cluster } = this.deps;
    const ask = <Name extends 'children' | 'get.many'>(name: Name, body: object) =>
      questions.read<ZnodeReplies[Name]>(
        subjectsOf(cluster).znode(name),
        { ...body, linearizable: false },
        PATIENCE_MS,
      );
    const { children = [] } = (await ask('children', { path: treePaths.masters })) ?? {};
    const paths = children
      .filter((name) => name.startsWith(treePaths.masterPrefix))
      .slice(0, MASTERS_MAX)
      .map((name) => `${treePaths.masters}/${name}`);
    const read = paths.length === 0 ? undefined : await ask('get.many', { paths });
    if (read === undefined) return;
    this.known = read.found.flatMap((text) => {
      const address = typeof text === 'string' && addressIn(Buffer.from(text));
      return address ? [{ ...address, masterId: String(JSON.parse(text).id) }] : [];
    });
  }
}

const inUrl = (name: string) => (name.includes(':') ? `[${name}]` : name);
