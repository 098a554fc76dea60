/** A framework for one test, on a cluster whose single agent may be killed at any time. */
import { expect, onTestFinished } from 'vitest';
import { type Offer, subscribe, type TaskStatus } from '#runtime/framework.ts';
import type { TestCluster } from './harness.ts';

export type TestFramework = Awaited<ReturnType<typeof subscribeTestFramework>>;

export async function subscribeTestFramework(cluster: Pick<TestCluster, 'natsUrl'>) {
  const messages: string[] = [];
  const statuses = new Map<string, TaskStatus>();
  const framework = await subscribe({
    nats: cluster.natsUrl,
    info: { name: 'test', failover_timeout: 600 },
    executors: { message: ({ data }) => messages.push(atob(data)) },
  });
  onTestFinished(() => framework.teardown());
  let pendingLaunch: { taskId: string; launch(offer: Offer): Promise<unknown> } | undefined;
  let needsOffer = false;
  void framework.run({
    async offers(offers) {
      const accepted = needsOffer ? offers[0] : undefined;
      needsOffer = false;
      if (accepted !== undefined) await pendingLaunch!.launch(accepted);
      const unused = offers.filter((offer) => offer !== accepted);
      // The framework may already be torn down.
      if (unused.length > 0)
        await framework.decline(unused, { refuse_seconds: 0.05 }).catch(() => undefined);
    },
    update(status) {
      // An agent's re-registration invalidates its offers.
      if (status.reason === 'REASON_INVALID_OFFERS')
        needsOffer ||= status.task_id.value === pendingLaunch?.taskId;
      else statuses.set(status.task_id.value, status);
    },
  });
  return {
    framework,
    messages,
    statuses,
    /**
     * Launches with the next offer, and again if that offer was invalid. `taskId` identifies one of
     * the launched tasks.
     */
    onOffer(taskId: string, launch: (offer: Offer) => Promise<unknown>) {
      [pendingLaunch, needsOffer] = [{ taskId, launch }, true];
    },
    expectStatus: async (id: string, status: Partial<TaskStatus>) =>
      await expect.poll(() => statuses.get(id), { timeout: 60_000 }).toMatchObject(status),
  };
}
