/** Peer transport: encodes messages and publishes them on the other members' subjects. */
import type { MemberId } from '#protocol/core/ids.ts';
import { PAYLOAD_BYTES_MIN } from '#protocol/nats/payload-sizes.ts';
import type { Subjects } from '#protocol/nats/subjects.ts';
import type { Transport } from '../../ports/actor.ts';
import { publishInFragments } from '../../shared/fragments.ts';
import {
  encodePeerMessage,
  type PeerMessage,
  type SnapshotPiece,
  type SnapshotRead,
} from './peer-messages.ts';

/**
 * Must exceed the socket buffers of both ends: 9 MB were measured on Linux loopback (limits of 4
 * and 32 MB).
 */
const PADDING_BYTES = 16 * 1024 * 1024;

export class PeerTransport {
  private readonly transport: Transport;
  private readonly bulk: Transport;
  private readonly subjects: Subjects;

  constructor(
    ports: { readonly transport: Transport; readonly bulk: Transport },
    subjects: Subjects,
  ) {
    this.transport = ports.transport;
    this.bulk = ports.bulk;
    this.subjects = subjects;
  }

  /** If `reply` is given and the receiver is not subscribed, NATS sends "no responders" there. */
  send(to: MemberId | 'all', message: PeerMessage, reply?: string): void {
    const bytes = encodePeerMessage(message);
    if (reply === undefined) this.sendEncoded(to, bytes);
    else this.transport.publish(this.getSubject(to), bytes, { reply });
  }

  sendEncoded(to: MemberId | 'all', bytes: Uint8Array, isBulk = false): void {
    if (isBulk && to !== 'all') publishInFragments(this.bulk, this.subjects.quorumBulk(to), bytes);
    else publishInFragments(this.transport, this.getSubject(to), bytes);
  }

  /** Sends over the bulk connection. */
  sendBulk(to: MemberId, message: SnapshotRead | SnapshotPiece): void {
    this.sendEncoded(to, encodePeerMessage(message), true);
  }

  /**
   * Evicts a stalled member from the NATS queue group, where it would keep receiving a share of the
   * requests (docs/design/consensus.md#evicting-a-stalled-member). nats-server tolerates unanswered
   * pings for minutes, but quickly disconnects a slow consumer whose socket buffers are full
   * (`write_deadline` in infra/nats.conf), so this fills them with padding. It uses the bulk
   * connection in order not to delay heartbeats.
   */
  evictStalledMember(to: MemberId, from: MemberId): void {
    const bytes = new Uint8Array(
      Math.floor(Math.min(PAYLOAD_BYTES_MIN, this.bulk.maxPayloadBytes) / 2),
    );
    const message = encodePeerMessage({ type: 'padding', from, bytes });
    for (let sentBytes = 0; sentBytes < PADDING_BYTES; sentBytes += bytes.length)
      this.bulk.publish(this.subjects.quorumMember(to), message);
  }

  private getSubject(to: MemberId | 'all'): string {
    return to === 'all' ? this.subjects.quorumAll() : this.subjects.quorumMember(to);
  }
}
