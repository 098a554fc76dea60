/**
 * The log that all adapters share. docs/design/storage.md#the-kubernetes-log describes its znodes.
 */
import { randomUUID } from 'node:crypto';
import { createEtcdError, FatalError } from './errors.ts';
import { PAGE_SIZE, type Quorum } from './quorum.ts';
import { type Entry, Store } from './store.ts';

const PART_BYTES = 768 * 1024;
/** An adapter that keeps the turn for longer may be dead. Safety does not depend on the turn. */
const TURN_TIMEOUT_MS = 250;

const toName = (index: number) => String(index).padStart(16, '0');

export type Log = Awaited<ReturnType<typeof openLog>>;

/** Creates the znodes unless they exist, and reads the log. */
export async function openLog({ commit, toCreate, toDelete, list, read, verifyOwner }: Quorum) {
  /** Replaced when this adapter has fallen behind a compaction. */
  let store = new Store();
  let collectedIndex = 0;
  const partsByValue = new WeakMap<Buffer, string>();

  /** Applies every entry that was committed before this call. */
  async function catchUp(): Promise<void> {
    // Entries are deleted during a load too, so its result is used only after a replay.
    for (let next = store, head = 0; ; next = await load(head)) {
      head = Number((await list('/head'))[0]);
      if (head < next.index)
        throw new FatalError('the quorum has older data: restart the adapters and API servers');
      if (!(await replay(next, head))) continue;
      store = next;
      return;
    }
  }

  /** Commits and applies the entries, and frees the turn. Returns false after a lost race. */
  async function append(entries: readonly Entry[], hasTurn: boolean): Promise<boolean> {
    const first = store.index + 1;
    const id = randomUUID();
    const head = toName(store.index + entries.length);
    const operations = [toDelete(`/head/${toName(store.index)}`), toCreate(`/head/${head}`)];
    for (const [offset, entry] of entries.entries()) {
      if (entry.value.length > PART_BYTES) entry.part = await writePart(entry.value);
      const header = Buffer.from(`${JSON.stringify({ ...entry, value: undefined, id })}\n`);
      const data = Buffer.concat([header, entry.value.subarray(entry.part ? PART_BYTES : 0)]);
      operations.push(toCreate(`/log/${toName(first + offset)}`, data));
    }
    // Creating the turn fails while another adapter has it.
    const turn = [...(hasTurn ? [] : [toCreate('/turn')]), toDelete('/turn')];
    const { error, wasResent } = await commit([...turn, ...operations]);
    if (error && !wasResent) return false;
    // An earlier copy may still arrive. Without the turn, a commit fails only if the head has moved.
    if (error && (await commit(operations)).error) {
      const [winner] = await readEntries([toName(first)]);
      if (!winner) throw createEtcdError('timeout');
      if (winner.id !== id) return false;
    }
    for (const [offset, entry] of entries.entries()) store.apply(first + offset, entry);
    return true;
  }

  /** Without the turn, a busy adapter would always commit again before the loser has caught up. */
  async function takeTurn(): Promise<void> {
    const deadlineMs = performance.now() + TURN_TIMEOUT_MS;
    while ((await commit([toCreate('/turn')])).error) if (performance.now() > deadlineMs) return;
  }

  /** Deletes the unused entries and parts that precede the last compaction, oldest first. */
  async function collectGarbage(): Promise<void> {
    const { index: endIndex } = store.compaction;
    if (endIndex === collectedIndex) return;
    const used = new Set<string | undefined>(store.leaseDeadlinesMs.keys().map(toName));
    for (const { index, entry } of store.listVersions()) used.add(toName(index)).add(entry.part);
    for (let after = toName(0), end = toName(endIndex); after < end;) {
      const names = await list('/log', after);
      const unused = names.filter((name) => name < end && !used.has(name));
      const operations = unused.map((name) => toDelete(`/log/${name}`));
      // After an error, another adapter has deleted some of them: list this page again.
      if (unused.length === 0 || !(await commit(operations)).error) after = names.at(-1) ?? end;
    }
    collectedIndex = endIndex;
  }

  /** Returns false if an entry has been deleted. */
  async function replay(target: Store, head: number): Promise<boolean> {
    while (target.index < head) {
      const length = Math.min(PAGE_SIZE, head - target.index);
      const names = Array.from({ length }, (_, offset) => toName(target.index + 1 + offset));
      for (const entry of await readEntries(names)) {
        if (!entry) return false;
        target.apply(target.index + 1, entry);
      }
    }
    return true;
  }

  async function load(head: number): Promise<Store> {
    const names: string[] = [];
    // The listing ends at the head, because another adapter may append faster than this one lists.
    for (let after = toName(0), end = toName(head); after < end;) {
      const page = await list('/log', after);
      names.push(...page.filter((name) => Number(name) <= head));
      after = page.at(-1) ?? end;
    }
    // Newest first, against the collector: a put whose deletion is already gone must be gone too.
    const entries = (await readEntries(names.toReversed())).reverse();
    const loaded = new Store();
    for (const [at, entry] of entries.entries()) if (entry) loaded.apply(Number(names[at]), entry);
    loaded.index = head;
    return loaded;
  }

  /** Reuses the part of an earlier attempt, unless a compaction has made it garbage. */
  async function writePart(value: Buffer): Promise<string> {
    const written = partsByValue.get(value);
    if (written !== undefined && written > toName(store.compaction.index)) return written;
    const name = `${toName(store.index)}-${randomUUID()}`;
    await commit([toCreate(`/log/${name}`, value.subarray(0, PART_BYTES))]);
    partsByValue.set(value, name);
    return name;
  }

  /** An element is null if the entry or its part has been deleted. */
  async function readEntries(names: readonly string[]) {
    const entries: ((Entry & { id: string }) | null)[] = [];
    while (entries.length < names.length) {
      const page = names.slice(entries.length, entries.length + PAGE_SIZE);
      for (const data of await read(page.map((name) => `/log/${name}`)))
        entries.push(data && (await parseEntry(data)));
    }
    return entries;
  }

  async function parseEntry(data: Buffer) {
    const end = data.indexOf('\n');
    const header = JSON.parse(data.toString('utf8', 0, end));
    const [start] = header.part ? await read([`/log/${header.part}`]) : [Buffer.of()];
    return start && { ...header, value: Buffer.concat([start, data.subarray(end + 1)]) };
  }

  await commit(['', '/log', '/head', `/head/${toName(0)}`].map((path) => toCreate(path)));
  await verifyOwner();
  await catchUp();
  const freeTurn = () => commit([toDelete('/turn')]);
  return { getStore: () => store, catchUp, append, takeTurn, freeTurn, collectGarbage };
}
