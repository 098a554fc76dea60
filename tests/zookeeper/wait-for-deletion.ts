/** Polls until a znode is deleted, on a separate session that the polling keeps alive. */
import { pause } from '../cluster/harness.ts';
import { type Address, WireConnection } from './wire/connection.ts';
import { exists } from './wire/requests.ts';

const REPLY_TIMEOUT_MS = 60_000;
const POLL_INTERVAL_MS = 100;

export async function waitForDeletion(address: Address, path: string): Promise<void> {
  const connection = await WireConnection.open(address);
  try {
    connection.sendConnectRequest();
    await connection.next(REPLY_TIMEOUT_MS);
    for (;;) {
      connection.send(exists(path));
      const reply = await connection.next(REPLY_TIMEOUT_MS);
      if (reply.kind !== 'reply')
        throw new Error(`expected a reply to exists, got "${reply.kind}"`);
      if (reply.error === NO_NODE) return;
      await pause(POLL_INTERVAL_MS);
    }
  } finally {
    connection.drop();
  }
}

const NO_NODE = -101;
