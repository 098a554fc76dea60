/**
 * One master's copy of the secrets of tasks, whether it leads or not: sealed, a file for each set (decision 50). The id
 * of a set follows from its content, so copies need no agreement: each gets from the others what it lacks.
 */
import {
  flag,
  like,
  list,
  type MessagesOf,
  messageReader,
  numberIn,
  text,
} from '../../../../protocol/core/checks.ts';
import { pack } from '../../../../protocol/core/codec.ts';
import { MesozooError } from '../../../../protocol/core/errors.ts';
import { limits } from '../../../../protocol/core/limits.ts';
import { subjectsOf } from '../../../../protocol/nats/subjects.ts';
import { secretsIdForm } from '../../../../protocol/tasks/spec/task-secrets.ts';
import type { Ports, Saved, Storage } from '../../../ports/actor.ts';

export interface SecretSet {
  readonly id: string;
  readonly sealed: string;
  /** Wall time, roughly, at which a task or a schedule last named it. */
  readonly usedAtMs: number;
}

const id = like(secretsIdForm);
const messages = {
  /** Whoever has more sends it; with `asks`, whoever has less says what he has. */
  has: { ids: list(id), asks: flag },
  put: { id, sealed: text(limits.natsPayloadBytes), usedAtMs: numberIn(0, Number.MAX_VALUE) },
  /** It is on the sender's disk. */
  kept: { id },
  drop: { ids: list(id) },
};
type Message = MessagesOf<typeof messages>[keyof typeof messages];
const read = messageReader(messages, { from: text(128) });

export class SecretsCopy {
  /** Told of each `kept` of another master. */
  onKept: ((id: string, masterId: string) => void) | undefined;
  private readonly ports: Ports & { readonly storage?: Storage };
  private readonly masterId: string;
  private readonly subject: string;
  private readonly sets = new Map<string, SecretSet>();
  private sealedBytes = 0;

  /** Lives as long as its ports. Without a storage it is in memory. */
  constructor(ports: SecretsCopy['ports'], options: { cluster: string; masterId: string }) {
    this.ports = ports;
    this.masterId = options.masterId;
    this.subject = subjectsOf(options.cluster).secrets();
  }

  start(): void {
    const { transport, storage } = this.ports;
    for (const { name } of storage?.list() ?? []) {
      const found = this.readable(storage!.read(name));
      if (found?.type === 'put') this.note(found);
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

  /** Here and at all others. `saved`: here; it may be called inside the call. */
  put(set: SecretSet, saved: Saved): void {
    this.send({ type: 'put', ...set });
    this.save(set, saved);
  }

  /** Here and at all others. */
  drop(ids: readonly string[]): void {
    this.send({ type: 'drop', ids });
    this.remove(ids);
  }

  /** Afterwards all masters that hear it have what one of them had. */
  compare(asks = true): void {
    this.send({ type: 'has', ids: [...this.sets.keys()], asks });
  }

  private receive(payload: Uint8Array): void {
    const message = this.readable(payload);
    if (message === undefined || message.from === this.masterId) return;
    switch (message.type) {
      case 'has': {
        const theirs = new Set(message.ids);
        for (const set of this.sets.values())
          if (!theirs.has(set.id)) this.send({ type: 'put', ...set });
        if (message.asks && message.ids.some((id) => !this.sets.has(id))) this.compare(false);
        return;
      }
      case 'put':
        this.save(message, (failure) => failure ?? this.send({ type: 'kept', id: message.id }));
        return;
      case 'kept':
        this.onKept?.(message.id, message.from);
        return;
      case 'drop':
        this.remove(message.ids);
        return;
      default:
        message satisfies never;
    }
  }

  private save(given: SecretSet, saved: Saved): void {
    const { storage, log } = this.ports;
    const set = this.note(given);
    if (storage === undefined) saved();
    else
      storage.replace(set.id, pack({ type: 'put', ...set, from: this.masterId }), (failure) => {
        if (failure !== undefined) log.error('secrets cannot be written', { ...failure });
        saved(failure);
      });
  }

  private note({ id, sealed, usedAtMs }: SecretSet): SecretSet {
    const before = this.sets.get(id);
    const set = { id, sealed, usedAtMs: Math.max(usedAtMs, before?.usedAtMs ?? 0) };
    this.sealedBytes += sealed.length - (before?.sealed.length ?? 0);
    this.sets.set(id, set);
    return set;
  }

  private remove(ids: readonly string[]): void {
    for (const id of ids) {
      this.sealedBytes -= this.sets.get(id)?.sealed.length ?? 0;
      if (this.sets.delete(id)) this.ports.storage?.remove(id, () => undefined);
    }
  }

  private readable(bytes: Uint8Array): ReturnType<typeof read> | undefined {
    try {
      return read(bytes);
    } catch (error) {
      if (!(error instanceof MesozooError)) throw error;
      this.ports.log.warn('a file or message of secrets is not readable', { why: error.message });
      return undefined;
    }
  }

  private send(message: Message): void {
    this.ports.transport.publish(this.subject, pack({ ...message, from: this.masterId }));
  }
}
