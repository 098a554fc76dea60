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
const REQUEST_TIMEOUT_MS = 60_000;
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
  const connection = await openConnection(server);
  let longestMs = 0;
  while (!done.aborted) {
    const sentMs = performance.now();
    await send(connection, request);
    longestMs = Math.max(longestMs, performance.now() - sentMs);
    await sleep(PACE_MS);
  }
  connection.close();
  return longestMs;
}

/** Returns the time of the deletion. */
async function deleteWhenEmpty(server: Server, path: string): Promise<number> {
  const connection = await openConnection(server);
  while ((await connection.request(deleteTemplate(path), REQUEST_TIMEOUT_MS)) === NOT_EMPTY)
    await sleep(100);
  connection.close();
  return performance.now();
}

async function send(connection: LoadConnection, request: Template): Promise<void> {
  const error = await connection.request(request, REQUEST_TIMEOUT_MS);
  if (error !== 0) throw new Error(`a request of the mass expiry failed with error ${error}`);
}
