/**
 * The messages between srun's router, the endpoints of a step's tasks, and the PMIx server of each
 * node. A server is addressed by its *leader*: the lowest rank on its node, whose endpoint runs it.
 */
import { anyText, integer, list, type MessagesOf, optional, union } from '#protocol/core/checks.ts';

const id = integer();
const rank = integer();

const messages = {
  /** From an endpoint: its task has connected. The answer is `listening`. */
  connect: {},
  /** To a leader: start the server. `nodes` has the node name of each rank. */
  serve: { name: anyText, nodes: list(anyText), leader: rank },
  /** From a server, and then to the endpoints that wait for it. */
  listening: { port: integer() },
  /** From a server whose local participants have all arrived. No `ranks` means all of them. */
  fence: { id, ranks: optional(list(rank)), dataBase64: anyText },
  /** From the server of `leader` to that of `rank`: a request for what that rank has published. */
  fetch: { id, leader: rank, rank },
  finalize: { id, rank },
  /** To the server of `leader`: answers one of these three. A failed fetch has no data. */
  reply: { id, leader: rank, dataBase64: optional(anyText) },
  abort: { rank, code: integer(Number.MIN_SAFE_INTEGER) },
  /** What a server has printed. */
  log: { text: anyText },
  close: {},
  /** From a leader: its server has exited, for this reason. */
  closed: { reason: anyText },
};

export type PmixMessages = MessagesOf<typeof messages>;
export type PmixMessage = PmixMessages[keyof PmixMessages];
export type PmixHandler = (message: PmixMessage) => void;
export const isPmixMessage = union<PmixMessage>('type', messages);

/** The namespace of every server. A client learns it from the server's address. */
export const SERVER_NAMESPACE = 'srun';

/** libpmix would cut a name at its first dot, and so merge the nodes `012.0.0.5` and `012.0.0.6`. */
export function toPmixHostname(nodeName: string): string {
  return nodeName.replace(/\W/g, '-');
}
