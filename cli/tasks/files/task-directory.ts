/** Reaches the files of a task: on its agent's HTTP port, or, where that is out of reach from here, over NATS. */
import { hostname } from 'node:os';
import { MesozooError } from '../../../protocol/core/errors.ts';
import type { FileAccess, FileReplies } from '../../../protocol/tasks/spec/task-files.ts';
import {
  type AskFiles,
  mayPass,
  PATIENCE_MS,
  patiently,
  post,
} from '../../../runtime/agent/task-files/client.ts';
import type { Connection } from '../../../runtime/nats/client-connection.ts';

/** Less is not worth the try, which a firewall may leave unanswered for `PROBE_MS`. */
const DIRECT_FROM_BYTES = 1024 * 1024;
const PROBE_MS = 2_000;
/** With an agent that has not answered once. */
const FIRST_PATIENCE_MS = 3_000;

/** Rejects as `mz.task.files` does; questions reject with NO_FILE, and with NO_AGENT when it stays away. */
export async function openTaskDirectory(
  connection: Connection,
  taskId: string,
  rank = 0,
): Promise<AskFiles> {
  const access = await connection.ask<FileAccess>(
    connection.subjects.task('files'),
    { taskId, rank },
    { repeatable: true },
  );
  const { subject, grant } = access;
  const overNats = (request: object) => connection.ask<object>(subject, request, { patienceMs: 0 });
  const findUrl = async () => {
    const { url }: FileReplies['locate'] = await overNats({ do: 'locate', grant });
    // On this machine's loopback a stranger would get the grant.
    if (url === undefined || (isLoopback(url) && access.hostname !== hostname())) return undefined;
    await post(url, { do: 'locate', grant }, AbortSignal.timeout(PROBE_MS));
    return url;
  };
  let direct: Promise<string | undefined> | undefined;
  let patienceMs = FIRST_PATIENCE_MS;
  return async (question) => {
    if ('length' in question && Number(question.length) > DIRECT_FROM_BYTES)
      direct ??= findUrl().catch(() => undefined);
    const url = await direct;
    const request = { ...question, grant };
    try {
      return await patiently<never>(
        () => (url === undefined ? overNats(request) : post(url, request)),
        patienceMs,
      );
    } catch (cause) {
      if (!mayPass(cause)) throw cause;
      throw new MesozooError(
        'NO_AGENT',
        `agent ${access.agentId} on ${access.hostname}, which has the files, does not answer; try again when it is back`,
        { cause },
      );
    } finally {
      patienceMs = PATIENCE_MS;
    }
  };
}

function isLoopback(url: string): boolean {
  return /^(127\.|localhost$|\[::1\]$)/.test(new URL(url).hostname);
}
