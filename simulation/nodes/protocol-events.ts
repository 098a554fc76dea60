/** Derives the events (core/events.ts) of messages, applied operations and disks. */
import { decodeQuorumMessage } from '#actors/coord/paxos/model/messages.ts';
import { decodePeerMessage, isPeerMessage } from '#actors/coord/peers/peer-messages.ts';
import type { Applied } from '#actors/coord/znodes/model/contract.ts';
import { decode } from '#protocol/core/codec.ts';
import type { LogOracle } from '../oracles/log-oracle.ts';
import type { World } from '../world/world.ts';
import { CLUSTER, type ClusterNode } from './node.ts';

/** By the first byte of a message between coords. */
const quorumTypes: string[] = [];
export const QUORUM_SUBJECT = new RegExp(`^${CLUSTER}\\.quorum\\.(all|member|bulk)`);
/** By payload, which the sender and all receivers share. */
const decodedTypes = new WeakMap<Uint8Array, string>();

/** Returns a name such as `quorum.accept`, `agent.launch`, `session.ping`, `task.submit` or `reply`. */
export function getMessageType(subject: string, payload: Uint8Array): string {
  if (!subject.startsWith(CLUSTER)) return 'reply';
  if (QUORUM_SUBJECT.test(subject)) {
    const decodeMessage = isPeerMessage(payload) ? decodePeerMessage : decodeQuorumMessage;
    quorumTypes[payload[0]!] ??= `quorum.${decodeMessage(payload).type}`;
    return quorumTypes[payload[0]!]!;
  }
  const tokens = subject.split('.');
  const [, area, name] = tokens;
  if (area === 'session') return `session.${tokens.at(-1)}`;
  if (name !== 'to') return `${area}.${name}`;
  return decodedTypes.getOrInsertComputed(payload, () => `${area}.${decode(payload).value.type}`);
}

function describeOperation({ ended, repeat, result }: Applied): string {
  if (ended !== undefined) return `session ${ended.reason}`;
  return repeat ? 'duplicate' : result.kind;
}

/** Must be called after the workloads have set their own hooks of the network. */
export function emitProtocolEvents(
  { events, server }: World,
  logOracle: LogOracle,
  nodes: readonly ClusterNode[],
): void {
  const { onSent, onDelivered } = server;
  server.onSent = (from, message) => {
    onSent?.(from, message);
    events.emit(from, `sent ${getMessageType(message.subject, message.payload)}`);
  };
  server.onDelivered = (to, message, queue) => {
    onDelivered?.(to, message, queue);
    events.emit(to, `received ${getMessageType(message.subject, message.payload)}`);
  };
  logOracle.onSlot(({ applied }, member) => {
    for (const operation of applied) events.emit(member, `applied ${describeOperation(operation)}`);
  });
  for (const { name, disk } of nodes)
    if (disk !== undefined) disk.onSync = () => events.emit(name, 'disk synced');
}
