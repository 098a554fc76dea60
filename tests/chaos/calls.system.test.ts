/** Stops and kills containers under a steady flow of calls, and compares their starts and results. */
import { join } from 'node:path';
import { afterAll, beforeAll, expect, onTestFinished, test, vi } from 'vitest';
import { type Client, connect } from '#cli/client.ts';
import { pause, requestJson } from '../cluster/harness.ts';
import { openDocker } from '../prerequisites/docker.ts';
import { agents, ContainerCluster } from './compose/cluster.ts';
import { LEDGER, work } from './functions/functions.ts';

const CALLERS = 16;
/** The cluster must finish this many calls after each fault, before the next one. */
const CALLS_BETWEEN_FAULTS = 100;
const PATIENCE = { timeout: 180_000, interval: 200 };

interface Outcome {
  readonly index: number;
  readonly taskId: string;
  readonly token: string;
}

afterAll(await openDocker());

let cluster: ContainerCluster;
let client: Client;
let nextIndex = 0;

beforeAll(async () => {
  cluster = await ContainerCluster.start();
  const nats = cluster.natsUrl.replaceAll('nats://', `nats://client:${cluster.clientSecret}@`);
  client = await connect({ nats, retrySeconds: 180 });
  const source = (await client.upload(join(import.meta.dirname, 'functions'))).id;
  const plain = await cluster.client('deployer');
  const name = 'workers';
  const reply = await requestJson(plain, 'mz.service.apply', {
    name,
    source,
    functions: ['functions.ts'],
    count: 'per-agent',
    resources: { cpus: 0.1, mem: 256 },
    update: { minReadySeconds: 0 },
  });
  expect(reply).not.toHaveProperty('error');
  await vi.waitFor(async () => {
    const status = await requestJson(plain, 'mz.service.status', { name });
    expect(status).toMatchObject({ ready: agents.length });
  }, PATIENCE);
}, 900_000);

afterAll(async () => {
  await client?.close();
  await cluster?.stop();
}, 120_000);

async function restart(name: string, how: 'stop' | 'kill'): Promise<void> {
  await cluster.service(name)[how]();
  await pause(2000);
  await cluster.service(name).start();
  await cluster.waitUntilHealthy(PATIENCE.timeout);
}

/** Returns the outcome of every call. Rejects if one fails. */
async function callDuring(faults: readonly (() => Promise<void>)[]): Promise<Outcome[]> {
  const outcomes: Outcome[] = [];
  const load = new AbortController();
  onTestFinished(() => load.abort());
  const callInTurn = async () => {
    while (!load.signal.aborted) {
      const index = nextIndex++;
      const call = await client.call(work, index);
      outcomes.push({ index, taskId: call.taskId, token: await client.result(call) });
    }
  };
  const inject = async () => {
    for (const fault of [...faults, async () => load.abort()]) {
      const due = outcomes.length + CALLS_BETWEEN_FAULTS;
      await expect.poll(() => outcomes.length, PATIENCE).toBeGreaterThan(due);
      await fault();
    }
  };
  await Promise.all([inject(), ...Array.from({ length: CALLERS }, callInTurn)]);
  return outcomes;
}

/** Returns the tokens of each call's starts, in order. */
async function readStarts(): Promise<Map<number, string[]>> {
  const starts = new Map<number, string[]>();
  for (const line of (await cluster.service('disks').run(`cat ${LEDGER}`)).trim().split(/\r?\n/)) {
    const [index, token] = line.split(' ');
    starts.getOrInsert(Number(index), []).push(token!);
  }
  return starts;
}

test('each call starts once while masters, coords and NATS servers stop', async () => {
  const outcomes = await callDuring([
    async () => restart(await cluster.leadingMaster(), 'kill'),
    async () => restart(await cluster.leadingCoord(), 'kill'),
    () => restart('nats-1', 'kill'),
    async () => restart(await cluster.leadingMaster(), 'stop'),
  ]);
  const starts = await readStarts();
  for (const { index, token } of outcomes)
    expect(starts.get(index), `call ${index}`).toEqual([token]);
}, 900_000);

test('a call starts again only after an interruption, while agents stop', async () => {
  const outcomes = await callDuring([
    () => restart('agent-1', 'stop'),
    () => restart('agent-2', 'kill'),
    async () => {
      const leader = await cluster.leadingMaster();
      await Promise.all([restart('agent-3', 'kill'), restart(leader, 'kill')]);
    },
  ]);
  const starts = await readStarts();
  let repeated = 0;
  for (const { index, taskId, token } of outcomes) {
    const tokens = starts.get(index)!;
    expect(tokens.at(-1), `call ${index}`).toBe(token);
    if (tokens.length === 1) continue;
    repeated += 1;
    // It has one attempt, so all others were interruptions.
    const { attempts } = await client.get(taskId);
    expect(tokens.length, `call ${index}`).toBeLessThanOrEqual(attempts);
  }
  // Only the calls that were running in one of the three containers.
  expect(repeated).toBeLessThanOrEqual(3 * CALLERS);
}, 900_000);
