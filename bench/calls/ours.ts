/** A cluster with one agent, whose one worker serves project/functions.ts. */
import { basename, dirname, join } from 'node:path';
import { type Client, connect } from '#cli/client.ts';
import { pause, startCluster, type TestCluster } from '#tests/cluster/harness.ts';
import { withDescendants } from '../coord/process-tree.ts';
import { CONCURRENCY, type Contender, type RunCall } from './contender.ts';

export interface Ours extends Contender {
  readonly cluster: TestCluster;
  readonly client: Client;
  /** One `mz.task.submit` for each call, and its result from the call's event. */
  readonly runPlain: RunCall;
}

/** `file` is served instead of project/functions.ts. */
export async function startOurs(
  size: { coords: number; masters: number },
  file = join(import.meta.dirname, 'project/functions.ts'),
): Promise<Ours> {
  const cluster = await startCluster({ ...size, agents: 1, closesSessions: true });
  const client = await connect({ nats: cluster.natsUrl });
  const nats = await cluster.client();
  const request = async (name: string, body: object) => {
    const reply = await nats.request(`mz.${name}`, JSON.stringify(body), { timeout: 30_000 });
    const value = reply.json<{ error?: { message: string }; taskId: string; functions: [] }>();
    if (value.error !== undefined) throw new Error(`${name}: ${value.error.message}`);
    return value;
  };
  await request('service.apply', {
    name: 'worker',
    functions: [basename(file)],
    cwd: dirname(file),
    concurrency: CONCURRENCY,
  });
  while ((await request('task.functions', {})).functions.length === 0) await pause(100);

  // An event can overtake the reply, so whichever comes first creates the entry.
  const results = new Map<string, PromiseWithResolvers<unknown>>();
  const getResult = (id: string) => results.getOrInsertComputed(id, () => Promise.withResolvers());
  let events: { unsubscribe(): void } | undefined;
  let plainCalls = 0;
  const subscribe = () =>
    nats.subscribe('mz.task.events.*', {
      callback(_, message) {
        const { taskId, state, result } = message.json<Record<string, string>>();
        if (state === 'TASK_FINISHED') getResult(taskId!).resolve(result);
      },
    });
  const names = ['nats', 'agent-1'];
  for (let id = 1; id <= size.coords; id++) names.push(`coord-${id}`);
  for (let id = 1; id <= size.masters; id++) names.push(`master-${id}`);
  return {
    cluster,
    client,
    listPids: () => withDescendants(names.map((name) => cluster.pidOf(name)!)),
    run: async (name, input, idempotencyKey) =>
      client.result(await client.call(name, input, { idempotencyKey })),
    async runPlain(name, input) {
      events ??= subscribe();
      plainCalls += 1;
      const { taskId } = await request('task.submit', { function: name, input });
      const result = await getResult(taskId).promise;
      results.delete(taskId);
      // The other loads must not pay for a subscriber.
      if (--plainCalls === 0) {
        events.unsubscribe();
        events = undefined;
      }
      return result;
    },
    async stop() {
      await client.close();
      await cluster.stop();
    },
  };
}
