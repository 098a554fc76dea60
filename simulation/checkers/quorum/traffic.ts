/** Decodes the messages between coords, once for all checkers. */
import { decodeQuorumMessage, type QuorumMessage } from '#actors/coord/paxos/model/messages.ts';
import {
  decodePeerMessage,
  isPeerMessage,
  type PeerMessage,
} from '#actors/coord/peers/peer-messages.ts';
import type { CoordNode } from '../../nodes/coord.ts';
import { QUORUM_SUBJECT } from '../../nodes/protocol-events.ts';
import type { World } from '../../world/world.ts';

export type CoordMessage = QuorumMessage | PeerMessage;

export interface TrafficListener {
  sent?(sender: CoordNode, message: CoordMessage): void;
  /** Called before the receiver handles the message. */
  received?(receiver: CoordNode, message: CoordMessage): void;
}

export function observeTraffic(
  { server }: World,
  coords: readonly CoordNode[],
  listeners: readonly TrafficListener[],
): void {
  const nodes = new Map(coords.map((node) => [node.name, node]));
  /** By payload, which the sender and all receivers share. */
  const decoded = new WeakMap<Uint8Array, CoordMessage>();
  const { onSent, onDelivered } = server;
  server.onSent = (from, sent) => {
    onSent?.(from, sent);
    const { subject, payload } = sent;
    const sender = nodes.get(from);
    if (sender === undefined || !QUORUM_SUBJECT.test(subject)) return;
    const message = isPeerMessage(payload)
      ? decodePeerMessage(payload)
      : decodeQuorumMessage(payload);
    decoded.set(payload, message);
    for (const listener of listeners) listener.sent?.(sender, message);
  };
  server.onDelivered = (to, delivered, queue) => {
    onDelivered?.(to, delivered, queue);
    const [receiver, message] = [nodes.get(to), decoded.get(delivered.payload)];
    if (receiver === undefined || message === undefined) return;
    for (const listener of listeners) listener.received?.(receiver, message);
  };
}
