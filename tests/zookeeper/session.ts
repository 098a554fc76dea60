/**
 * A minimal session for tests that need only replies: sends one request at a time, and ignores
 * watch events.
 */
import { type Address, type Incoming, WireConnection } from './wire/connection.ts';
import type { Request } from './wire/requests.ts';

const REPLY_TIMEOUT_MS = 10_000;

export type Reply = Extract<Incoming, { kind: 'reply' }>;

export interface OpenSession {
  readonly id: bigint;
  readonly connection: WireConnection;
  /** Rejects if the connection closes before the reply. */
  request(request: Request): Promise<Reply>;
  drop(): void;
}

export async function openSession(
  server: Address | WireConnection,
  timeoutMs = 10_000,
): Promise<OpenSession> {
  const connection = server instanceof WireConnection ? server : await WireConnection.open(server);
  connection.sendConnectRequest({ timeoutMs });
  const first = await connection.next(REPLY_TIMEOUT_MS);
  if (first.kind !== 'welcome' || first.welcome.sessionId === 0n)
    throw new Error(`could not open a session: ${first.kind}`);
  return {
    id: first.welcome.sessionId,
    connection,
    async request(request) {
      connection.send(request);
      for (;;) {
        const incoming = await connection.next(REPLY_TIMEOUT_MS);
        if (incoming.kind === 'reply') return incoming;
        if (incoming.kind !== 'event') throw new Error(`${request.name}: ${incoming.kind}`);
      }
    },
    drop: () => connection.drop(),
  };
}
