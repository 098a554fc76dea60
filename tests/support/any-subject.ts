import { createRequestClient } from '#actors/client/request-client.ts';
import { type Connection, requestWithRetries } from '#runtime/nats/client-connection.ts';

/** Sends a request that `Connection.call` cannot name, such as one on another user's subject. */
export async function requestSubject({ ports }: Connection, subject: string, request: object) {
  const client = createRequestClient(ports, { endpoint: () => subject });
  const send = () => client.call('user.get', request);
  try {
    const reply: object = await requestWithRetries(send, ports.clock, request, {
      idempotent: true,
    });
    return reply as Record<string, unknown>;
  } finally {
    client.close();
  }
}
