/** Finds out through the master why the agent of an attachment is silent. */
import { isTransient, MesozooError } from '#protocol/core/errors.ts';
import type { Connection } from '#runtime/nats/client-connection.ts';
import { hasNoOutput } from '../output-errors.ts';

/** `unreachable`: the master or the agent does not answer, and the attempt may still run. */
export async function probeAgent(
  connection: Connection,
  attemptId: string,
  rank: number,
): Promise<'reachable' | 'unreachable' | 'ended'> {
  const taskId = attemptId.slice(0, attemptId.indexOf('.'));
  const options = { retryTimeoutMs: 0 };
  try {
    const { attempt } = await connection.call('task.get', { taskId }, options);
    const current = attempt?.ranks?.[rank] ?? attempt;
    if (current?.attemptId !== attemptId || current.endedAtMs !== undefined) return 'ended';
    // The master relays this request to the agent, which drops the unused session after a while.
    await connection.call('task.attach', { taskId, rank }, options);
    return 'reachable';
  } catch (error) {
    if (!(error instanceof MesozooError)) throw error;
    return isTransient(error) || hasNoOutput(error) ? 'unreachable' : 'ended';
  }
}
