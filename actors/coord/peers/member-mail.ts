/** Messages of one member to the others: onto their subjects, in bytes. */
import type { MemberId } from '../../../protocol/core/ids.ts';
import type { Subjects } from '../../../protocol/nats/subjects.ts';
import type { Transport } from '../../ports/actor.ts';
import {
  encodeMemberMessage,
  type MemberMessage,
  type SnapshotPiece,
  type SnapshotRead,
} from './member-messages.ts';

/** Linux lets 9 MB wait in the sockets of both ends (measured on loopback, where the most is 4 and 32 MB). */
const BALLAST_PIECES = 16;
const BALLAST_PIECE_BYTES = 1024 * 1024;

export class MemberMail {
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

  /** With a reply subject NATS says there when nobody listens. */
  send(to: MemberId | 'all', message: MemberMessage, reply?: string): void {
    const subject = to === 'all' ? this.subjects.quorumAll() : this.subjects.quorumMember(to);
    const bytes = encodeMemberMessage(message);
    this.transport.publish(subject, bytes, reply === undefined ? {} : { reply });
  }

  /** Over the connection for bulk. */
  sendBulk(to: MemberId, message: SnapshotRead | SnapshotPiece): void {
    this.bulk.publish(this.subjects.quorumBulk(to), encodeMemberMessage(message));
  }

  /**
   * Ends the connection of a member that stands still, by which it would keep its share of the requests. nats-server is
   * patient with whoever answers no pings, since clients may be busy; it soon closes only a connection on which more
   * waits than the sockets hold (`write_deadline` in infra/nats.conf). No heartbeat must wait behind so much: it goes
   * over the connection for bulk.
   */
  weighDown(to: MemberId, from: MemberId): void {
    const bytes = new Uint8Array(BALLAST_PIECE_BYTES);
    const message = encodeMemberMessage({ type: 'ballast', from, bytes });
    for (let piece = 0; piece < BALLAST_PIECES; piece++)
      this.bulk.publish(this.subjects.quorumMember(to), message);
  }
}
