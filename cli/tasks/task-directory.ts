/**
 * Access to a task's files: through the agent's HTTP port, or over NATS if that port is
 * unreachable.
 */

import { hostname } from 'node:os';
import { getAgentName } from '#protocol/agents/agent-ids.ts';
import { isTransient, MesozooError } from '#protocol/core/errors.ts';
import type { FileAccess, FileReplies, FileRequestBody } from '#protocol/tasks/spec/task-files.ts';
import {
  type AgentLocation,
  type FileRequester,
  post,
  RETRY_TIMEOUT_MS,
  withRetries,
} from '#runtime/agent/task-files/client.ts';
import type { Connection } from '#runtime/nats/client-connection.ts';

/** A small transfer ends before the HTTP port is found. */
const DIRECT_FROM_BYTES = 1024 * 1024;
const PROBE_MS = 2_000;
/** The retry timeout until the agent has answered once. */
const FIRST_TIMEOUT_MS = 3_000;

/** Rejects like `mz.task.files`. */
export async function openTaskDirectory(
  connection: Connection,
  taskId: string,
  rank = 0,
): Promise<FileRequester> {
  return createFileRequester(connection, await connection.call('task.files', { taskId, rank }));
}

/** The returned function rejects with NO_FILE, or with NO_AGENT if the agent stays unreachable. */
export function createFileRequester(connection: Connection, access: FileAccess): FileRequester {
  const { agentId, grant } = access;
  const overNats = (query: FileRequestBody) =>
    connection.call(`task.at.files-${agentId}`, { ...query, grant }, { retryTimeoutMs: 0 });
  const locate = async () => {
    const { url, fingerprint } = (await overNats({ do: 'locate' })) as FileReplies['locate'];
    // Never send the grant to a loopback URL of another host: here it would reach an unrelated
    // process.
    if (url === undefined || (isLoopback(url) && access.hostname !== hostname())) return undefined;
    await post({ url, fingerprint }, { do: 'locate', grant }, AbortSignal.timeout(PROBE_MS));
    return { url, fingerprint };
  };
  let location: AgentLocation | undefined;
  // A firewall can stall the probe, so requests go over NATS meanwhile.
  const findPort = () =>
    void locate().then(
      (found) => {
        location = found;
      },
      () => undefined,
    );
  let requestedBytes = 0;
  let timeoutMs = FIRST_TIMEOUT_MS;
  return async (query) => {
    const wasSmall = requestedBytes <= DIRECT_FROM_BYTES;
    if ('length' in query) requestedBytes += Number(query.length);
    if (wasSmall && requestedBytes > DIRECT_FROM_BYTES) findPort();
    const send = async () => {
      if (location === undefined) return overNats(query);
      return post(location, { ...query, grant }).catch((error: MesozooError) => {
        // The agent may have another certificate by now, or be restarting.
        if (error.code === 'CONNECTION_LOST' && location !== undefined) {
          location = undefined;
          findPort();
        }
        throw error;
      });
    };
    try {
      return (await withRetries(send, timeoutMs)) as never;
    } catch (cause) {
      if (!isTransient(cause)) throw cause;
      throw new MesozooError(
        'NO_AGENT',
        `agent ${getAgentName(agentId)} on ${access.hostname}, which has the files, does not answer; try again when it is back`,
        { cause },
      );
    } finally {
      timeoutMs = RETRY_TIMEOUT_MS;
    }
  };
}

function isLoopback(url: string): boolean {
  return /^(127\.|localhost$|\[::1\]$)/.test(new URL(url).hostname);
}
