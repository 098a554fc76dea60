/**
 * Implements `CoordClient.follow` for one znode. Reads it with a watch, reads it again after each
 * event, owner change or missed event, and reports the result if it has changed.
 */
import type { ErrorCode, MesozooError } from '#protocol/core/errors.ts';
import type { StatBody } from '#protocol/znodes/znode-api.ts';
import type { FollowOptions, FollowResult, Result } from '../contract.ts';
import type { NodeEvent } from './watch-table.ts';
import { fires, type WatchKind } from './watch-table.ts';

/** A read without a deadline. It completes when a reply arrives or the session ends. */
export type FollowRead = (
  name: WatchKind,
  request: { path: string; watch: boolean; after?: string },
  done: (result: Result<Record<string, unknown>>) => void,
) => void;

/** Errors that mean that the session has expired (reported by `handleExpiry`) or was closed. */
const sessionEnded: ReadonlySet<ErrorCode> = new Set([
  'SESSION_EXPIRED',
  'UNAVAILABLE',
  'CONNECTION_LOST',
]);

export class Follower {
  readonly path: string;
  private readonly kind: WatchKind;
  private readonly handler: (result: Result<FollowResult>) => void;
  private readonly read: FollowRead;
  private readonly awaitsCreation: boolean;
  private stopped = false;
  private reading = false;
  /** Set when an event arrives during a read, whose result may then be stale. */
  private readAgain = false;
  private zxid = 0;
  /** Fingerprint of the last result delivered, used to suppress duplicates. */
  private lastFingerprint: string | undefined;

  constructor(
    kind: WatchKind,
    path: string,
    handler: (result: Result<FollowResult>) => void,
    read: FollowRead,
    { awaitsCreation = true }: FollowOptions = {},
  ) {
    this.awaitsCreation = awaitsCreation;
    this.kind = kind;
    this.path = path;
    this.handler = handler;
    this.read = read;
  }

  stop(): void {
    this.stopped = true;
  }

  receive(event: NodeEvent): void {
    if (event.path !== this.path) return;
    // While the znode is missing we wait with an exists watch, so `created` concerns every kind.
    const isRelevant = fires(event.event, this.kind) || event.event === 'created';
    // Our last read has already seen an event up to its zxid. During a read we cannot tell yet.
    if (isRelevant && (this.reading || event.zxid > this.zxid)) this.refresh();
  }

  /** Reads the znode again and sets a new watch. */
  refresh(): void {
    if (this.stopped) return;
    if (this.reading) {
      this.readAgain = true;
      return;
    }
    this.reading = true;
    this.readAgain = false;
    if (this.kind === 'children') this.readChildren(undefined, [], undefined);
    else this.readNode(this.kind);
  }

  /** Reports the session's expiry, which also ends any read in flight. */
  handleExpiry(error: MesozooError): void {
    this.reading = false;
    this.zxid = 0;
    this.notify({ ok: false, error }, error.code);
  }

  private readNode(kind: 'get' | 'exists'): void {
    this.read(kind, { path: this.path, watch: true }, (result) => {
      if (this.stopped) return;
      if (!result.ok) return this.handleFailure(result.error);
      const { zxid, stat } = result.value as { zxid: number; stat?: StatBody };
      if (this.kind === 'get' && stat !== undefined) {
        const data = result.value.data as Uint8Array;
        const value: FollowResult = { kind: 'get', data, zxid, version: stat.version, stat };
        this.handleSuccess(value, `${stat.czxid} ${stat.mzxid}`);
      } else {
        const exists = result.value.exists === true;
        this.handleSuccess({ kind: 'exists', exists, zxid }, `${stat?.czxid} ${stat?.mzxid}`);
      }
    });
  }

  private readChildren(
    after: string | undefined,
    names: string[],
    pzxid: number | undefined,
  ): void {
    const request = { path: this.path, watch: true, ...(after !== undefined && { after }) };
    this.read('children', request, (result) => {
      if (this.stopped) return;
      if (!result.ok) return this.handleFailure(result.error);
      const page = result.value as unknown as {
        children: string[];
        stat: StatBody;
        more: boolean;
        zxid: number;
      };
      // A child was created or deleted between two pages, so the list may mix two states.
      if (pzxid !== undefined && page.stat.pzxid !== pzxid) this.readAgain = true;
      for (const name of page.children) names.push(name);
      if (page.more && page.children.length > 0)
        return this.readChildren(page.children.at(-1), names, page.stat.pzxid);
      this.handleSuccess(
        { kind: 'children', children: names, zxid: page.zxid },
        `${page.stat.czxid} ${page.stat.pzxid}`,
      );
    });
  }

  private handleSuccess(value: FollowResult, fingerprint: string): void {
    this.reading = false;
    this.zxid = value.zxid;
    const again = this.readAgain;
    this.notify({ ok: true, value }, fingerprint);
    if (again) this.refresh();
  }

  private handleFailure(error: MesozooError): void {
    if (sessionEnded.has(error.code)) {
      this.reading = false;
      return;
    }
    // This is a lasting error such as NO_AUTH, since the client retries transient ones itself. The
    // read has set no watch, so we read again only at the next `refresh`.
    if (error.code !== 'NO_NODE' || this.kind === 'exists' || !this.awaitsCreation) {
      this.reading = false;
      this.notify({ ok: false, error }, error.code);
      return;
    }
    // A data or child watch cannot be set on a missing znode, so wait for its creation with an
    // exists watch.
    this.read('exists', { path: this.path, watch: true }, (result) => {
      this.reading = false;
      if (this.stopped) return;
      if (!result.ok) return this.handleFailure(result.error);
      this.zxid = result.value.zxid as number;
      // The znode may have been created between our two reads.
      if (result.value.exists === true || this.readAgain) return this.refresh();
      this.notify({ ok: false, error }, error.code);
    });
  }

  private notify(result: Result<FollowResult>, fingerprint: string): void {
    if (this.stopped || this.lastFingerprint === fingerprint) return;
    this.lastFingerprint = fingerprint;
    this.handler(result);
  }
}
