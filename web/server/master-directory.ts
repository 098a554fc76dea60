/**
 * Reads the masters' addresses from their znodes, so that the web UI can fail over to another
 * master.
 */

import { decodeMasterAddress, type MasterAddress } from '../../actors/master/config/master-info.ts';
import type { Clock } from '../../actors/ports/actor.ts';
import { isLoopback } from '../../actors/shared/http/server.ts';
import { treePaths } from '../../protocol/znodes/paths.ts';
import type { Session } from '../model/relay-protocol.ts';
import type { RequestClient } from './request-client.ts';

export interface MasterDirectoryDeps {
  readonly requests: RequestClient;
  readonly clock: Clock;
  readonly masterId: string;
}

const CACHE_MS = 1_000;
/** Short, because the web UI must also load without a quorum. */
const TIMEOUT_MS = 400;
const MASTERS_MAX = 16;

export class MasterDirectory {
  private readonly deps: MasterDirectoryDeps;
  private masters: readonly (MasterAddress & { readonly masterId: string })[] = [];
  private last: { readonly atMs: number; readonly done: Promise<void> } | undefined;

  constructor(deps: MasterDirectoryDeps) {
    this.deps = deps;
  }

  /** Refreshes the list. If no coord replies, the previous list is kept. */
  refresh(): Promise<void> {
    const atMs = this.deps.clock.monotonicMs();
    if (this.last === undefined || atMs - this.last.atMs >= CACHE_MS)
      this.last = { atMs, done: this.read() };
    return this.last.done;
  }

  /**
   * Returns the addresses as a browser can reach them. `host` is its Host header; `isLocal` means
   * that it connected over loopback.
   */
  listAddresses(host: string, isLocal: boolean): Session['masters'] {
    const name = host.replace(/:\d+$/, '');
    const own = this.masters.find(({ masterId }) => masterId === this.deps.masterId);
    return this.masters.map(({ masterId, hostname, ip, port, requiresTls }) => {
      // As with docker-compose.yml, each master's port is published on the browser's host.
      const isPublished = isLoopback(name) && !isLocal && port !== own?.port;
      const isSameHost = isPublished || (hostname === own?.hostname && ip === own.ip);
      const names = isSameHost ? [name] : [...new Set([hostname, ip])].map(toUrlHost);
      return {
        masterId,
        hosts: names.map((each) => `${each}:${port}`),
        ...(requiresTls && !(isSameHost && isLocal) && { requiresTls }),
      };
    });
  }

  private async read(): Promise<void> {
    const { requests } = this.deps;
    const request = { path: treePaths.masters, linearizable: false };
    const { children = [] } = (await requests.call('znode.children', request, TIMEOUT_MS)) ?? {};
    const paths = children
      .filter((name) => name.startsWith(treePaths.masterPrefix))
      .slice(0, MASTERS_MAX)
      .map((name) => `${treePaths.masters}/${name}`);
    if (paths.length === 0) return;
    const read = await requests.call('znode.get.bulk', { paths, linearizable: false }, TIMEOUT_MS);
    if (read === undefined) return;
    this.masters = read.found.flatMap((text) => {
      const address = typeof text === 'string' && decodeMasterAddress(Buffer.from(text));
      return address ? [{ ...address, masterId: String(JSON.parse(text).id) }] : [];
    });
  }
}

const toUrlHost = (name: string) => (name.includes(':') ? `[${name}]` : name);
