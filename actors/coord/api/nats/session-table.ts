/**
 * The sessions that this coord owns, with their watches. Publishes their events.
 *
 * Each attachment of a session to a coord is a new incarnation. The event `moved` tells a client
 * that this coord no longer serves its attachment.
 */

import type { Transport } from '#actors/ports/actor.ts';
import { encode } from '#protocol/core/codec.ts';
import { MesozooError } from '#protocol/core/errors.ts';
import type { SessionId, Zxid } from '#protocol/core/ids.ts';
import type { TreeEvent } from '#protocol/znodes/operations.ts';
import type { SessionEvent } from '#protocol/znodes/znode-api.ts';
import { mayNotify } from '../../znodes/model/acl.ts';
import type { Applied, WatchTable } from '../../znodes/model/contract.ts';
import type { OwnedSession } from './owned-session.ts';

export class SessionTable {
  private readonly watches: WatchTable;
  private readonly transport: Transport;
  private readonly owned = new Map<SessionId, OwnedSession>();
  /**
   * A session that is being attached to this coord again. If the client is the same, it gets no
   * `moved` event.
   */
  private reattaching: OwnedSession | undefined;

  constructor(transport: Transport, watches: WatchTable) {
    this.watches = watches;
    this.transport = transport;
  }

  get size(): number {
    return this.owned.size;
  }

  all(): Iterable<OwnedSession> {
    return this.owned.values();
  }

  find(id: SessionId): OwnedSession | undefined {
    const session = this.owned.get(id);
    // Only `drain` leaves an ended session in the table, while the coord shuts down.
    return session?.isEnded === true ? undefined : session;
  }

  /** Like `find`, but also requires the current attachment's token, and valid credentials. */
  findWithToken(id: SessionId, token: string | undefined): OwnedSession | undefined {
    const session = this.find(id);
    if (session?.options.hasRevokedSecret()) return undefined;
    return session?.options.token === token ? session : undefined;
  }

  add(session: OwnedSession): void {
    this.drop(session.id, new MesozooError('SESSION_MOVED', 'the session was attached again'));
    const previous = this.reattaching;
    this.reattaching = undefined;
    const isSameClient = previous?.options.events?.subject === session.options.events?.subject;
    if (previous?.id === session.id && !isSameClient) {
      this.publish(previous, { event: 'moved', sessionId: previous.id });
    } else if (previous?.id === session.id) {
      // The same client has attached here again, which has dropped its watches. The attach may be a
      // duplicate from the network, so the client may not know. We skip an event number: the client
      // takes that for a lost event, and registers its watches again.
      session.eventNumber = previous.eventNumber + 1;
    }
    this.owned.set(session.id, session);
  }

  notify(id: SessionId, event: TreeEvent, zxid: Zxid): void {
    const session = this.owned.get(id);
    if (session === undefined || !mayNotify(event, session.options.identities)) return;
    session.eventNumber += 1;
    this.publish(session, {
      event: event.type,
      sessionId: id,
      path: event.path,
      zxid,
      number: session.eventNumber,
    });
  }

  /**
   * Handles the end of a session incarnation. `staysHere` is true if this coord also owns the next
   * one.
   */
  handleSessionEnd(
    { session: id, reason, incarnation }: NonNullable<Applied['ended']>,
    staysHere: boolean,
  ): void {
    const session = this.owned.get(id);
    // Every coord applies the end of every session, also of those that other coords own.
    if (session === undefined || session.options.incarnation > incarnation) return;
    if (reason === 'moved') {
      // Whether the client must be told depends on who has attached, which only `add` learns.
      if (staysHere) this.reattaching = session;
      else this.publish(session, { event: 'moved', sessionId: id });
      this.drop(id, new MesozooError('SESSION_MOVED'));
    } else {
      if (reason === 'expired') this.publish(session, { event: 'expired', sessionId: id });
      this.drop(id, new MesozooError('SESSION_EXPIRED'));
    }
  }

  /**
   * Tells all sessions to move to another coord. Their watches keep firing, so events still precede
   * the replies to in-flight writes.
   */
  drain(error: MesozooError): void {
    for (const [id, session] of this.owned) {
      this.publish(session, { event: 'moved', sessionId: id });
      session.end(error);
    }
  }

  /**
   * Drops all sessions after a snapshot was installed, because their watches may have missed
   * events. The clients attach again.
   */
  moveAll(error: MesozooError): void {
    for (const [id, session] of this.owned) {
      this.publish(session, { event: 'moved', sessionId: id });
      session.markEventsMissed();
      this.drop(id, error);
    }
  }

  private drop(id: SessionId, error: MesozooError): void {
    const session = this.owned.get(id);
    if (session === undefined) return;
    this.owned.delete(id);
    this.watches.removeSession(id);
    session.end(error);
  }

  private publish({ options }: OwnedSession, event: SessionEvent): void {
    // The client has opened its session without a subject for events (`eventsTo`).
    if (options.events === undefined) return;
    this.transport.publish(options.events.subject, encode(event, options.events.format));
  }
}
