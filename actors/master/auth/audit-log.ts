/**
 * The audit log. It is stored in pages of znodes that only the system can read, and is also written
 * to the master's log. A new entry is committed before the reply to its request; an increment of an
 * aggregated entry follows within a second.
 */

import type { z } from 'zod';
import type { AuditEntry, UserReplies, userRequests } from '#protocol/auth/user-api.ts';
import { anyText, integer, list, record, requireValid } from '#protocol/core/checks.ts';
import type { AuditDetails } from '#protocol/core/endpoint.ts';
import { shorten } from '#protocol/core/format.ts';
import { limits } from '#protocol/core/limits.ts';
import type { AclEntry } from '#protocol/znodes/operations.ts';
import { treePaths } from '#protocol/znodes/paths.ts';
import type { WriteGroup } from '../../client/system/bundled-framework.ts';
import { RecordStore } from '../../client/system/record-store.ts';
import type { RecordReader } from '../../client/tree-reader.ts';
import type { Clock, Logger } from '../../ports/actor.ts';
import type { Caller } from '../../shared/auth/caller.ts';

export interface AuditEvent extends AuditDetails {
  /** The subject without the cluster name, or the HTTP call. */
  readonly action: string;
  /** The reason, if the request was denied. */
  readonly denied?: string;
}

type Entry = AuditEntry & { count: number; targets: string[] };

const storedPage = list(record({ id: integer(), action: anyText }));
const PAGE_ENTRIES = 16;
const AGGREGATION_MS = 60_000;
const FLUSH_DELAY_MS = 1_000;
const TARGETS_MAX = 5;
const TEXT_LENGTH_MAX = 200;
/**
 * Distinct origins per user and minute. Clients report their own origin, and could vary it to
 * defeat aggregation.
 */
const ORIGINS_MAX = 4;

export class AuditLog {
  private readonly clock: Clock;
  private readonly log: Logger;
  private readonly pages = new Map<number, Entry[]>();
  private readonly records = new RecordStore(treePaths.audit);
  private nextId = 0;
  /** The aggregated entries of the current minute, by user. */
  private readonly aggregates = new Map<
    string,
    { origins: Set<string>; entries: Map<string, Entry> }
  >();
  private aggregatesUntilMs = Number.NEGATIVE_INFINITY;
  /** Pages with increments that have not been saved yet. */
  private readonly dirtyPages = new Set<number>();

  constructor(clock: Clock, log: Logger) {
    this.clock = clock;
    this.log = log;
  }

  record({ name, from }: Pick<Caller, 'name' | 'from'>, event: AuditEvent): void {
    if (!event.isFrequent && event.denied === undefined) {
      this.add(name, from, event);
      return;
    }
    const { origins, entries } = this.getAggregates(name);
    if (origins.size < ORIGINS_MAX) origins.add(from);
    const origin = origins.has(from) ? from : 'other origins';
    const key = `${event.action} ${event.denied !== undefined} ${origin}`;
    const entry = entries.get(key);
    if (entry === undefined) entries.set(key, this.add(name, origin, event));
    else this.count(entry, event.target);
  }

  list(filter: z.output<typeof userRequests.audit>): UserReplies['audit'] {
    const { user, action, sinceMs = 0, before = this.nextId, limit } = filter;
    const entries: AuditEntry[] = [];
    for (let page = getPageNumber(Math.min(before, this.nextId)); page >= this.firstPage(); page--)
      for (const entry of this.pages.get(page)?.toReversed() ?? []) {
        if (entry.id >= before || entry.atMs < sinceMs) continue;
        if (user !== undefined && entry.user !== user) continue;
        if (action !== undefined && !`${entry.action}.`.startsWith(`${action}.`)) continue;
        if (entries.length === limit) return { entries, more: true };
        entries.push(entry);
      }
    return { entries, more: false };
  }

  /** Loads the entries that earlier leaders have stored. */
  recover(reader: RecordReader): void {
    this.records.recoverAll(reader, (name, data) => {
      const entries = requireValid(data, storedPage) as Entry[];
      this.nextId = Math.max(this.nextId, entries.at(-1)!.id + 1);
      this.pages.set(Number(name), entries);
    });
  }

  takeChanges(acl: AclEntry[]): readonly WriteGroup[] {
    return this.records.takeChanges(acl.filter(({ scheme }) => scheme !== 'world'));
  }

  private add(user: string, from: string, { action, target, denied }: AuditEvent): Entry {
    const entry: Entry = {
      id: this.nextId++,
      atMs: this.clock.wallMs(),
      user,
      from,
      action,
      targets: target === '' ? [] : [shorten(target, TEXT_LENGTH_MAX)],
      count: 1,
      ...(denied !== undefined && { denied: shorten(denied, TEXT_LENGTH_MAX) }),
    };
    this.log.info('audit', { ...entry });
    const page = getPageNumber(entry.id);
    this.pages.set(page, [...(this.pages.get(page) ?? []), entry]);
    this.save(page);
    const oldest = this.firstPage() - 1;
    if (this.pages.delete(oldest)) this.save(oldest);
    return entry;
  }

  private count(entry: Entry, target: string): void {
    const { targets } = entry;
    entry.count += 1;
    if (
      targets.length < TARGETS_MAX &&
      target !== '' &&
      !targets.includes(shorten(target, TEXT_LENGTH_MAX))
    )
      targets.push(shorten(target, TEXT_LENGTH_MAX));
    if (this.dirtyPages.size === 0)
      this.clock.after(FLUSH_DELAY_MS, () => {
        for (const page of this.dirtyPages) this.save(page);
        this.dirtyPages.clear();
      });
    this.dirtyPages.add(getPageNumber(entry.id));
  }

  private getAggregates(name: string) {
    const nowMs = this.clock.monotonicMs();
    if (nowMs >= this.aggregatesUntilMs) {
      this.aggregates.clear();
      this.aggregatesUntilMs = nowMs + AGGREGATION_MS;
    }
    const aggregates = this.aggregates.get(name) ?? { origins: new Set(), entries: new Map() };
    this.aggregates.set(name, aggregates);
    return aggregates;
  }

  private firstPage(): number {
    return Math.max(0, getPageNumber(this.nextId - limits.auditEntries));
  }

  private save(page: number): void {
    const entries = this.pages.get(page);
    if (entries === undefined) this.records.delete(String(page));
    else this.records.put(String(page), entries);
  }
}

function getPageNumber(id: number): number {
  return Math.floor(id / PAGE_ENTRIES);
}
