/** Ties tasks to this process, through a session that expires if the process is killed. */
import { connect } from '#actors/client/session/async.ts';
import { limits } from '#protocol/core/limits.ts';
import type { Connection } from '#runtime/nats/client-connection.ts';

/** Calls `use` with a lease that ends when it settles. Rejects with UNAVAILABLE or TIMEOUT without a quorum. */
export async function withLease<Result>(
  { ports, cluster }: Connection,
  use: (lease: { session: string }) => Promise<Result>,
): Promise<Result> {
  const timeoutMs = limits.sessionTimeoutDefaultMs;
  const session = await connect(ports, { cluster, timeoutMs, reopen: false });
  return use({ session: session.client.session! }).finally(session.close);
}
