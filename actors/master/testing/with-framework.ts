/**
 * Test fixture: one master, the fake agent `a1`, which runs every launch, and the framework `fw` in
 * the role `db`.
 */
import { expect, onTestFinished } from 'vitest';
import type { MasterMessages } from '#protocol/agents/messages.ts';
import type { Operation } from '../../framework/sdk/scheduler.ts';
import { TestFramework } from '../../framework/testing/test-framework.ts';
import { SmallCluster } from './small-cluster.ts';

export function withFramework() {
  const cluster = new SmallCluster();
  let master = cluster.master('m1');
  cluster.lead(master);
  const agent = cluster.agent('a1', master);
  /** Launch messages, by task name. */
  const launchMessages = new Map<string, MasterMessages['launch']>();
  agent.onLaunch = (order) => {
    launchMessages.set(order.info.name, order);
    agent.status(order.attemptId, 'TASK_RUNNING');
  };
  const framework = new TestFramework(cluster.world, 'f1', { id: { value: 'fw' }, roles: ['db'] });
  let acknowledged = 0;
  const settle = (forMs = 1_000) => {
    for (let ms = 0; ms < forMs; ms += 100) {
      cluster.run(100);
      for (const status of framework.updates.slice(acknowledged))
        framework.scheduler.acknowledge(status);
      acknowledged = framework.updates.length;
    }
  };
  settle();
  onTestFinished(() => expect(cluster.crashes).toEqual([]));
  return {
    cluster,
    agent,
    framework,
    launchMessages,
    settle,
    addAgent: (id: string, disk: number) => cluster.agent(id, master, { disk }),
    /**
     * Accepts all offers with these operations. Returns the error message if the call is rejected.
     */
    accept(...operations: readonly object[]): string | undefined {
      let errorMessage: string | undefined;
      const offers = framework.take();
      framework.scheduler.accept(
        offers,
        operations as Operation[],
        { refuse_seconds: 0 },
        (result) => {
          if (result.ok) return;
          errorMessage = result.error.message;
          framework.offers.push(...offers);
        },
      );
      settle();
      return errorMessage;
    },
    offered: () => framework.offers.flatMap(({ resources }) => resources),
    last: (id: string) => framework.updates.findLast(({ task_id }) => task_id.value === id),
    end(name: string, state: 'TASK_FINISHED' | 'TASK_FAILED' = 'TASK_FINISHED') {
      agent.status(launchMessages.get(name)!.attemptId, state, {
        exitCode: state === 'TASK_FAILED' ? 4 : 0,
      });
      settle();
    },
    failOver() {
      master = cluster.failOver(master);
      settle(8_000);
    },
  };
}
