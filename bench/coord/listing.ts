/** The first listing of a very large directory at the leader, and what it does to other clients. */
import { randomUUID } from 'node:crypto';
import { setTimeout as sleep } from 'node:timers/promises';
import type { Goal } from './comparison.ts';
import type { Contender } from './contenders/contender.ts';
import { type LoadConnection, openConnection, type Server } from './load/connection.ts';
import {
  createTemplate,
  deleteTemplate,
  getChildrenTemplate,
  multiTemplate,
  setTemplate,
  type Template,
} from './load/frames.ts';
import { type MeasureOptions, readCpuMs } from './round.ts';

export const LISTING = 'listing';

const CHILDREN = 300_000;
const CHILDREN_PER_MULTI = 2000;
/** Length prefix, reply header and count, and then each name of 36 characters with its length. */
const REPLY_BYTES = 4 + 16 + 4 + CHILDREN * (4 + 36);
const NO_DATA = Buffer.alloc(0);
const REQUEST_TIMEOUT_MS = 60_000;
/** The other clients write for this long before they are measured, and go on as long afterwards. */
const MARGIN_MS = 300;

/** Measures one round, in a new directory that it deletes again. Rejects if a request fails. */
export async function measureListing(
  contender: Contender,
  waitUntilIdle: () => Promise<void>,
  options: MeasureOptions,
): Promise<void> {
  const parent = `/listing-${randomUUID()}`;
  const paths = Array.from({ length: CHILDREN }, () => `${parent}/${randomUUID()}`);
  const [first] = contender.servers;
  await writeAll(first!, [parent, ...paths], (path) => createTemplate(path, NO_DATA));
  await waitUntilIdle();
  const leader = await contender.leader();
  const { listingMs, worstWaitMs, cpuMs } = await listBesideWriters(contender, leader, parent);
  const leaderChanges = Number((await contender.leader()) !== leader);
  options.progress(
    `first listing: ${listingMs.toFixed(0)} ms, others waited up to ${worstWaitMs.toFixed(0)} ms`,
  );
  const report = (suffix: string, unit: string, value: number, goal?: Goal) =>
    options.figure({ what: `first listing of 300,000 children${suffix}`, unit, goal }, value);
  report('', 'ms', listingMs, { ratioAtMost: 0.5 });
  report(": other clients' worst wait", 'ms', worstWaitMs, { ratioAtMost: 1 });
  if (contender.serverPids().length > 0) report(': server cpu, with their writes', 'ms', cpuMs);
  report(': leader changes', '', leaderChanges);
  await writeAll(first!, [...paths, parent], deleteTemplate);
}

/** Lists `parent` at the leader, while a client of each server writes one request at a time. */
async function listBesideWriters(contender: Contender, leader: number, parent: string) {
  const lister = await openConnection(contender.servers[leader]!);
  const writers = await Promise.all(contender.servers.map((server) => openConnection(server)));
  try {
    let worstWaitMs = 0;
    let errors = 0;
    const write = setTemplate(parent, NO_DATA);
    for (const writer of writers)
      writer.start(
        1,
        () => write,
        (_nowMs, latencyMs, error) => {
          worstWaitMs = Math.max(worstWaitMs, latencyMs);
          if (error !== 0) errors += 1;
        },
      );
    await sleep(MARGIN_MS);
    const cpuBeforeMs = readCpuMs(contender);
    worstWaitMs = 0;
    const startedMs = performance.now();
    await send(lister, getChildrenTemplate(parent));
    const listingMs = performance.now() - startedMs;
    const cpuMs = readCpuMs(contender) - cpuBeforeMs;
    await sleep(MARGIN_MS);
    await Promise.all(writers.map((writer) => writer.stop()));
    for (const { broken } of writers) if (broken !== undefined) throw broken;
    if (errors > 0) throw new Error(`${errors} writes failed during the listing`);
    if (lister.lastReplyBytes !== REPLY_BYTES)
      throw new Error(`the listing has ${lister.lastReplyBytes} bytes instead of ${REPLY_BYTES}`);
    return { listingMs, worstWaitMs, cpuMs };
  } finally {
    for (const connection of [lister, ...writers]) connection.close();
  }
}

async function writeAll(
  server: Server,
  paths: readonly string[],
  build: (path: string) => Template,
): Promise<void> {
  const connection = await openConnection(server);
  try {
    for (let start = 0; start < paths.length; start += CHILDREN_PER_MULTI) {
      const parts = paths.slice(start, start + CHILDREN_PER_MULTI).map(build);
      await send(connection, multiTemplate(parts));
    }
  } finally {
    connection.close();
  }
}

async function send(connection: LoadConnection, template: Template): Promise<void> {
  const error = await connection.request(template, REQUEST_TIMEOUT_MS);
  if (error !== 0) throw new Error(`a request of the listing load failed with error ${error}`);
}
