/** The messages with which masters replicate sources (docs/design/sources.md#replication). */
import type { Ports } from '#actors/ports/actor.ts';
import {
  bytes,
  createMessageReader,
  type Handlers,
  integer,
  type MessagesOf,
  matching,
  oneOf,
  optional,
  text,
} from '#protocol/core/checks.ts';
import { pack } from '#protocol/core/codec.ts';
import { MesozooError } from '#protocol/core/errors.ts';
import type { MasterId } from '#protocol/core/ids.ts';
import { createSubjects, type Subjects } from '#protocol/nats/subjects.ts';
import { hashPattern } from '#protocol/sources/objects.ts';

const source = { owner: text(256), id: matching(hashPattern) };
const messages = {
  /** The leader passes on what a client has uploaded. Each receiver answers with `received`. */
  push: { number: integer(), pack: bytes },
  received: { number: integer() },
  /** The leader wants the source on every disk, and repeats this until `checked` is final. */
  check: source,
  checked: { ...source, state: oneOf(['pending', 'stored', 'failed']) },
  /** The answer has a pack with some of the objects, unless the sender has none. */
  fetch: { number: integer(), owner: source.owner, hashes: bytes },
  fetched: { number: integer(), pack: optional(bytes) },
  /** The leader has given up sources for lack of space. */
  sweep: {},
};
type Outgoing = MessagesOf<typeof messages>;
export type PeerMessages = MessagesOf<typeof messages, { readonly from: string }>;
const read = createMessageReader(messages, { from: matching(/^[^\s*>]{1,128}$/) });

export class SourcePeers {
  private readonly ports: Pick<Ports, 'transport' | 'log'>;
  private readonly masterId: string;
  private readonly subjects: Subjects;

  constructor(ports: SourcePeers['ports'], options: { cluster: string; masterId: string }) {
    this.ports = ports;
    this.masterId = options.masterId;
    this.subjects = createSubjects(options.cluster);
  }

  listen(handlers: Handlers<PeerMessages>): void {
    for (const to of [undefined, this.masterId as MasterId])
      this.ports.transport.subscribe(this.subjects.sourceReplicas(to), ({ payload }) => {
        const message = this.tryDecode(payload);
        if (message !== undefined && message.from !== this.masterId)
          handlers[message.type](message as never);
      });
  }

  /** Without `to`, all other masters receive the message. */
  send(message: Outgoing[keyof Outgoing], to?: string): void {
    const subject = this.subjects.sourceReplicas(to as MasterId | undefined);
    this.ports.transport.publish(subject, pack({ ...message, from: this.masterId }));
  }

  private tryDecode(payload: Uint8Array): ReturnType<typeof read> | undefined {
    try {
      return read(payload);
    } catch (error) {
      if (!(error instanceof MesozooError)) throw error;
      this.ports.log.warn('cannot parse a message about sources', { reason: error.message });
      return undefined;
    }
  }
}
