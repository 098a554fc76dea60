/** Observes the statecharts of real processes over NATS while the leading master is killed. */
import { afterAll, beforeAll, expect, it } from 'vitest';
import type { InspectionEvent } from '#protocol/cluster/inspection-api.ts';
import { statePath } from '#protocol/cluster/state-path.ts';
import { systemClock } from '#runtime/basics/clock.ts';
import { createLogger } from '#runtime/basics/log.ts';
import { systemRandom } from '#runtime/basics/random.ts';
import { InspectionListener, PROCESS_SILENT } from '#runtime/inspection/listener.ts';
import { connectTransport } from '#runtime/nats/nats.ts';
import { pause, requestJson, startCluster, type TestCluster } from './harness.ts';

let cluster: TestCluster;
beforeAll(async () => {
  cluster = await startCluster({ agents: 1 });
}, 120_000);
afterAll(() => cluster.stop());

it("shows every actor, a task's whole lifecycle, and a master failover", async () => {
  const connected = await connectTransport({
    url: cluster.natsUrl,
    role: 'client',
    name: 'test',
    log: createLogger({ level: 'silent', fields: {} }),
  });
  const events: InspectionEvent[] = [];
  const listener = new InspectionListener({
    transport: connected.transport,
    clock: systemClock,
    random: systemRandom,
    cluster: 'mz',
    onEvent: (event) => events.push(event),
    onErrorChange: () => undefined,
  });
  /**
   * Returns the transitions of one kind of actor, in order, such as `ELECTED elected.recovering`.
   */
  const listTransitions = (kind: string) =>
    events.flatMap((event) =>
      event.type === '@xstate.snapshot' && event.sessionId.startsWith(`${kind}.`)
        ? [`${event.event.type} ${statePath(event.snapshot.value)}`]
        : [],
    );
  const waitForTransition = async (kind: string, pattern: RegExp) => {
    while (!listTransitions(kind).some((each) => pattern.test(each))) await pause(20);
  };
  const listDefinedKinds = () =>
    new Set(
      events.flatMap((event) =>
        event.type === '@xstate.actor' && event.definition !== undefined
          ? [event.sessionId.split('.')[0]]
          : [],
      ),
    );

  listener.watch([{ detail: 'full' }]);
  while (listDefinedKinds().size < 9) await pause(20);
  expect([...listDefinedKinds()].sort()).toEqual([
    'agent',
    'agent-status',
    'contender',
    'coordinator',
    'framework',
    'master',
    'quiescence',
    'retention',
    'session',
  ]);

  const client = await cluster.client();
  await requestJson(client, 'mz.task.submit', { name: 'seen', command: 'true' }, 10_000);
  await waitForTransition('task', / finished$/);
  await waitForTransition('attempt', /^ACKNOWLEDGED forgotten$/);
  await waitForTransition('launch', /^END_ACKNOWLEDGED /);
  expect(listTransitions('task')).toEqual(
    expect.arrayContaining(['LAUNCHED active.staging', 'ATTEMPT_FINISHED finished']),
  );
  expect(listTransitions('attempt').slice(0, 3)).toEqual([
    'LAUNCH_ALLOWED launching',
    'STARTED running',
    'EXITED ended',
  ]);

  const before = events.length;
  cluster.signal(await cluster.leadingMaster(), 'SIGKILL');
  await waitForTransition('master', new RegExp(`^${PROCESS_SILENT} elected.leading.serving$`));
  await waitForTransition('master', /^ELECTED elected\.recovering$/);
  await waitForTransition('master', /^RECOVERED elected\.leading\.serving$/);
  // The new leader publishes the task that it has recovered from the tree.
  const isTaskRepublished = () =>
    events
      .slice(before)
      .some((event) => event.type === '@xstate.actor' && /^\d+ seen/.test(event.name));
  while (!isTaskRepublished()) await pause(20);
  listener.end();
  await connected.close();
}, 60_000);
