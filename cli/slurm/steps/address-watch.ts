/**
 * Watches the local address of a direct connection between two nodes of a job. When a host gets a
 * new address, for example from DHCP, such a connection hangs for good. The peer cannot tell that
 * from a network partition, and would wait. So the end that has lost its address requeues the job.
 */

import { once } from 'node:events';
import { createServer, type Socket } from 'node:net';
import { setTimeout as pause } from 'node:timers/promises';
import { AGENT_URL_VARIABLE, TASK_TOKEN_VARIABLE } from '#protocol/agents/task-relay.ts';
import { LOCAL_USER } from '#protocol/auth/owners.ts';
import { isTransient, MesozooError } from '#protocol/core/errors.ts';
import { DEFAULT_CLUSTER } from '#runtime/nats/cluster-name.ts';
import { escapeControls } from '../../format/sanitize.ts';

const POLL_MS = 5_000;
const ONCE = { retryTimeoutMs: 0 };

/** Watches until the socket closes. Exits the process if the job cannot be requeued. */
export async function watchLocalAddress(socket: Socket, taskId: string): Promise<void> {
  const { [AGENT_URL_VARIABLE]: url, [TASK_TOKEN_VARIABLE]: token } = process.env;
  const address = socket.localAddress;
  let hasWarned = false;
  while (url && token && address && !socket.destroyed) {
    await pause(POLL_MS, undefined, { ref: false });
    if (!(await isRemoved(address))) continue;
    const error = new MesozooError('UNAVAILABLE', `this node no longer has the address ${address}`);
    const { connectThroughAgent } = await import('#runtime/net/agent-connection.ts');
    const agent = connectThroughAgent(
      { url, token, cluster: DEFAULT_CLUSTER, owner: LOCAL_USER },
      error,
    );
    const task = await agent.call('task.get', { taskId }, ONCE).catch((cause: Error) => {
      if (hasWarned || isTransient(cause)) return undefined;
      // Without a master's answer, it is not known that the address is gone for good.
      report(`srun: warning: ${error.message}, and ${cause.message}\n`);
      hasWarned = true;
    });
    // A host whose cable was pulled loses its address too, but gets it back, and the connection
    // then continues. Such a host reaches no master meanwhile. So we act only if a master has
    // answered, and the address is still missing after that.
    if (task === undefined || socket.destroyed || !(await isRemoved(address))) continue;
    report(`srun: error: ${error.message}\n`);
    if (task.request.requeue === false) process.exit(1);
    try {
      await agent.call('task.requeue', { taskId }, ONCE);
      return;
    } catch (cause) {
      if (isTransient(cause)) continue;
      report(`srun: error: the job cannot be requeued: ${(cause as Error).message}\n`);
      process.exit(1);
    }
  }
}

/** Whether no interface of this host has the address, so that nothing can listen on it. */
async function isRemoved(address: string): Promise<boolean> {
  const server = createServer();
  try {
    await once(server.listen(0, address), 'listening');
    server.close();
    return false;
  } catch (error) {
    return (error as NodeJS.ErrnoException).code === 'EADDRNOTAVAIL';
  }
}

function report(text: string): void {
  process.stderr.write(escapeControls(text));
}
