/**
 * Who did what, when, from where: in the tree, in pages that only the system reads, and in the master's log. An entry
 * is decided before the answer leaves; what is only counted onto one follows within a second.
 */
import type { z } from 'zod';
import type { AuditEntry, UserReplies, userRequests } from '../../../protocol/auth/user-api.ts';
import { limits } from '../../../protocol/core/limits.ts';
import type { AclEntry } from '../../../protocol/znodes/operations.ts';
import { treePaths } from '../../../protocol/znodes/paths.ts';
import type { TreeReader } from '../../client/tree-reader.ts';
import type { Clock, Logger } from '../../ports/actor.ts';
import type { Caller } from '../../shared/auth/caller.ts';
import type { WriteGroup } from '../../shared/scheduler/bundled.ts';
import { TreeRecords } from '../leadership/tree-records.ts';

export interface Deed {
  /** The subject without the cluster's name, or the call over HTTP. */
  readonly what: string;
  /** Ids, names and settings; never a command or a secret. */
  readonly target: string;
  /** Summed up by the minute, as refusals are: nobody pushes the deeds of others out by doing much. */
  readonly isFrequent?: boolean;
  /** Why it was not allowed. */
  readonly refused?: string;
}

type Entry = AuditEntry & { count: number; targets: string[] };

const PAGE_ENTRIES = 16;
const SUMMED_MS = 60_000;
const COUNTED_WRITE_MS = 1_000;
const TARGETS_MAX = 5;
const TEXT_LENGTH_MAX = 200;
/** Of one user in a minute. A client names its place itself, and could name another each time. */
const PLACES_MAX = 4;

export class Audit {
  private readonly clock: Clock;
  private readonly log: Logger;
  private readonly pages = new Map<number, Entry[]>();
  private readonly kept = new TreeRecords<string>(treePaths.audit);
  private nextId = 0;
  /** Of this minute, by user. */
  private readonly sums = new Map<string, { places: Set<string>; entries: Map<string, Entry> }>();
  private sumsUntilMs = Number.NEGATIVE_INFINITY;
  /** Pages in which something was counted that the tree lacks. */
  private readonly counted = new Set<number>();

  constructor(clock: Clock, log: Logger) {
    this.clock = clock;
    this.log = log;
  }

  note({ name, from }: Pick<Caller, 'name' | 'from'>, deed: Deed): void {
    if (!deed.isFrequent && deed.refused === undefined) {
      this.add(name, from, deed);
      return;
    }
    const { places, entries } = this.sumsOf(name);
    if (places.size < PLACES_MAX) places.add(from);
    const place = places.has(from) ? from : 'further places';
    const key = `${deed.what} ${deed.refused !== undefined} ${place}`;
    const entry = entries.get(key);
    if (entry === undefined) entries.set(key, this.add(name, place, deed));
    else this.count(entry, deed.target);
  }

  list(wanted: z.output<typeof userRequests.audit>): UserReplies['audit'] {
    const { who, what, sinceMs = 0, before = this.nextId, limit } = wanted;
    const entries: AuditEntry[] = [];
    for (let page = pageOf(Math.min(before, this.nextId)); page >= this.firstPage(); page--)
      for (const entry of this.pages.get(page)?.toReversed() ?? []) {
        if (entry.id >= before || entry.atMs < sinceMs) continue;
        if (who !== undefined && entry.who !== who) continue;
        if (what !== undefined && !`${entry.what}.`.startsWith(`${what}.`)) continue;
        if (entries.length === limit) return { entries, more: true };
        entries.push(entry);
      }
    return { entries, more: false };
  }

  /** Asks for what a former leader has left. */
  recover(reader: Pick<TreeReader, 'get' | 'children'>): void {
    this.kept.recover(
      reader,
      (name, data) => {
        const entries = [...(data as Entry[])];
        this.nextId = Math.max(this.nextId, entries.at(-1)!.id + 1);
        this.pages.set(Number(name), entries);
      },
      (page, error) => this.log.error('audit is not readable', { page, error: String(error) }),
    );
  }

  takeChanges(acl: AclEntry[]): readonly WriteGroup[] {
    return this.kept.takeChanges(acl.filter(({ scheme }) => scheme !== 'world'));
  }

  private add(who: string, from: string, { what, target, refused }: Deed): Entry {
    const entry: Entry = {
      id: this.nextId++,
      atMs: this.clock.wallMs(),
      who,
      from,
      what,
      targets: target === '' ? [] : [short(target)],
      count: 1,
      ...(refused !== undefined && { refused: short(refused) }),
    };
    this.log.info('audit', { ...entry });
    const page = pageOf(entry.id);
    this.pages.set(page, [...(this.pages.get(page) ?? []), entry]);
    this.save(page);
    const oldest = this.firstPage() - 1;
    if (this.pages.delete(oldest)) this.save(oldest);
    return entry;
  }

  private count(entry: Entry, target: string): void {
    const { targets } = entry;
    entry.count += 1;
    if (targets.length < TARGETS_MAX && target !== '' && !targets.includes(short(target)))
      targets.push(short(target));
    if (this.counted.size === 0)
      this.clock.after(COUNTED_WRITE_MS, () => {
        for (const page of this.counted) this.save(page);
        this.counted.clear();
      });
    this.counted.add(pageOf(entry.id));
  }

  private sumsOf(name: string) {
    const nowMs = this.clock.monotonicMs();
    if (nowMs >= this.sumsUntilMs) {
      this.sums.clear();
      this.sumsUntilMs = nowMs + SUMMED_MS;
    }
    const sums = this.sums.get(name) ?? { places: new Set(), entries: new Map() };
    this.sums.set(name, sums);
    return sums;
  }

  private firstPage(): number {
    return Math.max(0, pageOf(this.nextId - limits.auditEntries));
  }

  private save(page: number): void {
    this.kept.set(String(page), this.pages.get(page));
  }
}

function pageOf(id: number): number {
  return Math.floor(id / PAGE_ENTRIES);
}

function short(text: string): string {
  return text.length > TEXT_LENGTH_MAX ? `${text.slice(0, TEXT_LENGTH_MAX)}…` : text;
}
