/** What other clients notice when 300 sessions with 1,000 ephemerals each expire at once. */
import { randomUUID } from 'node:crypto';
import { setTimeout as sleep } from 'node:timers/promises';
import { type LoadConnection, openConnection, type Server } from '../load/connection.ts';
import {
  createTemplate,
  deleteTemplate,
  getTemplate,
  multiTemplate,
  setTemplate,
  type Template,
} from '../load/frames.ts';

const SESSIONS = 300;
const EPHEMERALS = 1000;
const SESSION_TIMEOUT_MS = 10_000;
const REQUEST_TIMEOUT_MS = 180_000;
const PACE_MS = 5;
const NO_DATA = Buffer.alloc(0);
const NOT_EMPTY = -111;

export interface MassExpiry {
  readonly longestWriteMs: number;
  readonly longestReadMs: number;
  /** From the end of the sessions' timeout until their last ephemeral is gone. */
  readonly removalMs: number;
}

/** Each server has one writer and one reader meanwhile. Rejects if one of their requests fails. */
export async function measureMassExpiry(servers: readonly Server[]): Promise<MassExpiry> {
  const parent = `/expiry-${randomUUID()}`;
  await createAndAbandon(servers, parent);
  const dueMs = performance.now() + SESSION_TIMEOUT_MS;
  const done = new AbortController();
  const measure = async (request: Template) => {
    const waits = servers.map((server) => measureLongestWait(server, request, done.signal));
    return Math.max(...(await Promise.all(waits)));
  };
  const [longestWriteMs, longestReadMs, removedMs] = await Promise.all([
    measure(setTemplate('/', NO_DATA)),
    measure(getTemplate('/')),
    deleteWhenEmpty(servers[0]!, parent).finally(() => done.abort()),
  ]);
  return { longestWriteMs, longestReadMs, removalMs: removedMs - dueMs };
}

async function createAndAbandon(servers: readonly Server[], parent: string): Promise<void> {
  const owners: LoadConnection[] = [];
  const renewAll = () => Promise.all(owners.map((owner) => send(owner, getTemplate(parent))));
  for (let index = 0; index < SESSIONS; index++) {
    const server = {
      ...servers[index % servers.length]!,
      localAddress: `127.0.1.${1 + (index % 100)}`,
    };
    const owner = await openConnection(server, REQUEST_TIMEOUT_MS, SESSION_TIMEOUT_MS);
    owners.push(owner);
    if (index === 0) await send(owner, createTemplate(parent, NO_DATA));
    const paths = Array.from({ length: EPHEMERALS }, (_, child) => `${parent}/${index}-${child}`);
    await send(owner, multiTemplate(paths.map((path) => createTemplate(path, NO_DATA, true))));
    if (index % 5 === 0) await renewAll();
  }
  await renewAll();
  for (const owner of owners) owner.close();
}

async function measureLongestWait(server: Server, request: Template, done: AbortSignal) {
  const client = new RetryingClient(server);
  await send(client, request);
  let longestMs = 0;
  while (!done.aborted) {
    const sentMs = performance.now();
    await send(client, request);
    longestMs = Math.max(longestMs, performance.now() - sentMs);
    await sleep(PACE_MS);
  }
  client.close();
  return longestMs;
}

/** Returns the time of the deletion. */
async function deleteWhenEmpty(server: Server, path: string): Promise<number> {
  const client = new RetryingClient(server);
  while ((await client.request(deleteTemplate(path))) === NOT_EMPTY) await sleep(100);
  client.close();
  return performance.now();
}

/** Reconnects and repeats a request if the server closes the connection. That counts as waiting. */
class RetryingClient {
  private readonly server: Server;
  private connection: LoadConnection | undefined;

  constructor(server: Server) {
    this.server = server;
  }

  async request(template: Template): Promise<number> {
    const deadlineMs = performance.now() + REQUEST_TIMEOUT_MS;
    for (;;) {
      try {
        this.connection ??= await openConnection(this.server);
        return await this.connection.request(template, REQUEST_TIMEOUT_MS);
      } catch (error) {
        this.close();
        if (performance.now() > deadlineMs) throw error;
        await sleep(100);
      }
    }
  }

  close(): void {
    this.connection?.close();
    this.connection = undefined;
  }
}

async function send(connection: Pick<LoadConnection, 'request'>, request: Template): Promise<void> {
  const error = await connection.request(request, REQUEST_TIMEOUT_MS);
  if (error !== 0) throw new Error(`a request of the mass expiry failed with error ${error}`);
}
