/**
 * One master's replica of the task secrets, on leaders and standbys alike: one sealed file per set
 * (docs/design/access.md#secrets-of-tasks). Sets are content-addressed, so replicas need no
 * consensus; each fetches what it lacks from the others (anti-entropy).
 */

import type { Ports, SaveCallback, Storage } from '#actors/ports/actor.ts';
import {
  createMessageReader,
  flag,
  list,
  type MessagesOf,
  matching,
  numberIn,
  text,
} from '#protocol/core/checks.ts';
import { pack, unpack } from '#protocol/core/codec.ts';
import { assertMessageFormat, formatVersions } from '#protocol/core/formats.ts';
import { limits } from '#protocol/core/limits.ts';
import { createSubjects } from '#protocol/nats/subjects.ts';
import { secretsIdPattern } from '#protocol/tasks/spec/task-secrets.ts';

export interface SecretSet {
  readonly id: string;
  readonly sealed: string;
  /** The approximate wall-clock time at which a task or schedule last referred to the set. */
  readonly usedAtMs: number;
}

const id = matching(secretsIdPattern);
const messages = {
  /**
   * Lists the sender's sets. Receivers send those that it lacks. With `wantsReply`, receivers that
   * lack some send their own list.
   */
  has: { ids: list(id), wantsReply: flag },
  put: { id, sealed: text(limits.znodeDataBytes), usedAtMs: numberIn(0, Number.MAX_VALUE) },
  /** Acknowledges that the set is on the sender's disk. */
  stored: { id },
  drop: { ids: list(id) },
};
type Message = MessagesOf<typeof messages>[keyof typeof messages];
const read = createMessageReader(messages, { from: text(128) });

export class SecretReplica {
  /** Called for each acknowledgement from another master. */
  onStored: ((id: string, masterId: string) => void) | undefined;
  private readonly ports: Ports & { readonly storage?: Storage };
  private readonly masterId: string;
  private readonly subject: string;
  private readonly sets = new Map<string, SecretSet>();
  private sealedBytes = 0;

  /** Lives as long as its ports. Without a storage port the sets are held only in memory. */
  constructor(ports: SecretReplica['ports'], options: { cluster: string; masterId: string }) {
    this.ports = ports;
    this.masterId = options.masterId;
    this.subject = createSubjects(options.cluster).secrets();
  }

  start(): void {
    const { transport, storage } = this.ports;
    for (const { name } of storage?.list() ?? []) {
      const found = this.tryDecode(storage!.read(name));
      if (found?.type === 'put') this.remember(found);
    }
    transport.subscribe(this.subject, ({ payload }) => this.receive(payload));
    transport.onConnection((connected) => connected && this.compare());
    this.compare();
  }

  get(id: string): SecretSet | undefined {
    return this.sets.get(id);
  }

  all(): SecretSet[] {
    return [...this.sets.values()];
  }

  get size(): { readonly sets: number; readonly bytes: number } {
    return { sets: this.sets.size, bytes: this.sealedBytes };
  }

  /**
   * Stores the set locally and broadcasts it. `saved` reports the local write, and may be called
   * synchronously.
   */
  put(set: SecretSet, saved: SaveCallback): void {
    this.send({ type: 'put', ...set });
    this.save(set, saved);
  }

  /** Deletes the sets on all masters. */
  drop(ids: readonly string[]): void {
    this.send({ type: 'drop', ids });
    this.remove(ids);
  }

  /**
   * Starts an anti-entropy round, after which all connected masters have the union of their sets.
   */
  compare(wantsReply = true): void {
    this.send({ type: 'has', ids: [...this.sets.keys()], wantsReply });
  }

  private receive(payload: Uint8Array): void {
    const message = this.tryDecode(payload);
    if (message === undefined || message.from === this.masterId) return;
    switch (message.type) {
      case 'has': {
        const theirs = new Set(message.ids);
        for (const set of this.sets.values())
          if (!theirs.has(set.id)) this.send({ type: 'put', ...set });
        if (message.wantsReply && message.ids.some((id) => !this.sets.has(id))) this.compare(false);
        return;
      }
      case 'put':
        this.save(message, (failure) => failure ?? this.send({ type: 'stored', id: message.id }));
        return;
      case 'stored':
        this.onStored?.(message.id, message.from);
        return;
      case 'drop':
        this.remove(message.ids);
        return;
      default:
        message satisfies never;
    }
  }

  private save(incoming: SecretSet, saved: SaveCallback): void {
    const { storage, log } = this.ports;
    const set = this.remember(incoming);
    if (storage === undefined) saved();
    else
      storage.replace(set.id, this.encode({ type: 'put', ...set }), (failure) => {
        if (failure !== undefined) log.error('cannot write secrets to disk', { error: failure });
        saved(failure);
      });
  }

  private remember({ id, sealed, usedAtMs }: SecretSet): SecretSet {
    const before = this.sets.get(id);
    const set = { id, sealed, usedAtMs: Math.max(usedAtMs, before?.usedAtMs ?? 0) };
    this.sealedBytes += sealed.length - (before?.sealed.length ?? 0);
    this.sets.set(id, set);
    return set;
  }

  private remove(ids: readonly string[]): void {
    for (const id of ids) {
      this.sealedBytes -= this.sets.get(id)?.sealed.length ?? 0;
      // If the file cannot be deleted, the set returns at our next start, as an unused one that a
      // later sweep of the leader drops again.
      if (this.sets.delete(id)) this.ports.storage?.remove(id, () => undefined);
    }
  }

  private tryDecode(bytes: Uint8Array): ReturnType<typeof read> | undefined {
    try {
      assertMessageFormat('masterProtocol', unpack(bytes), 'a record of task secrets');
      return read(bytes);
    } catch (error) {
      this.ports.log.warn('cannot parse a secrets file or message', { reason: String(error) });
      return undefined;
    }
  }

  private send(message: Message): void {
    this.ports.transport.publish(this.subject, this.encode(message));
  }

  private encode(message: Message): Uint8Array {
    return pack({ ...message, from: this.masterId, format: formatVersions.masterProtocol });
  }
}
