/**
 * Checks that a session gets no newer state from a coord that has skipped its watch events by
 * installing a snapshot. A client would notice that only if it had also lost the event `moved`.
 */
import { decode } from '#protocol/core/codec.ts';
import type { CoordNode } from '../../nodes/coord.ts';
import type { World } from '../../world/world.ts';

/** Captures the token of the attachment. The reply to a ping shows no znode. */
const OWNER_REQUEST = /\.([0-9a-f]{32})\.(?!ping$)/;

interface Attachment {
  readonly coord: string;
  /** The coord's last zxid before it installed a snapshot. */
  eventsUpToZxid?: number;
}

export function checkAttachments(
  { server, events, violations }: World,
  coords: readonly CoordNode[],
): void {
  const byToken = new Map<string, Attachment>();
  const byReplySubject = new Map<string, Attachment>();
  const { onSent, onDelivered } = server;
  server.onDelivered = (coord, message, queue) => {
    onDelivered?.(coord, message, queue);
    if (message.reply === undefined) return;
    const token = OWNER_REQUEST.exec(message.subject)?.[1];
    if (token === undefined) return;
    if (!byToken.has(token)) byToken.set(token, { coord });
    byReplySubject.set(message.reply, byToken.get(token)!);
  };
  events.listen((coord, event) => {
    if (event !== 'log snapshot installed') return;
    const { zxid } = coords.find(({ name }) => name === coord)!.process.actor!.tree();
    for (const attachment of byToken.values())
      if (attachment.coord === coord) attachment.eventsUpToZxid ??= zxid;
  });
  server.onSent = (from, message) => {
    onSent?.(from, message);
    const { coord, eventsUpToZxid } = byReplySubject.get(message.subject) ?? {};
    if (coord !== from || eventsUpToZxid === undefined) return;
    const { zxid, error } = decode(message.payload).value;
    if (error === undefined && Number(zxid) > eventsUpToZxid)
      violations.report(
        'watch-before-reply',
        `${from} showed zxid ${zxid} to a session whose events after zxid ${eventsUpToZxid} it has skipped`,
      );
  };
}
