/** A framework for one test on a cluster of one agent, which may be killed at any time. */
import { expect, onTestFinished } from 'vitest';
import { type Offer, subscribe, type TaskStatus } from '../../runtime/framework.ts';
import type { TestCluster } from './harness.ts';

export type Launching = Awaited<ReturnType<typeof subscribed>>;

export async function subscribed(cluster: TestCluster) {
  const messages: string[] = [];
  const statuses = new Map<string, TaskStatus>();
  const framework = await subscribe({
    nats: cluster.natsUrl,
    info: { name: 'test', failover_timeout: 600 },
    executors: { message: ({ data }) => messages.push(atob(data)) },
  });
  onTestFinished(() => framework.teardown());
  let wanted: { taskId: string; launch(offer: Offer): Promise<unknown> } | undefined;
  let isDue = false;
  void framework.run({
    async offers(offers) {
      const taken = isDue ? offers[0] : undefined;
      isDue = false;
      if (taken !== undefined) await wanted!.launch(taken);
      const left = offers.filter((offer) => offer !== taken);
      // It may be torn down by now.
      if (left.length > 0)
        await framework.decline(left, { refuse_seconds: 0.05 }).catch(() => undefined);
    },
    update(status) {
      // An agent that registers again makes its offers void.
      if (status.reason === 'REASON_INVALID_OFFERS')
        isDue ||= status.task_id.value === wanted?.taskId;
      else statuses.set(status.task_id.value, status);
    },
  });
  return {
    framework,
    messages,
    statuses,
    /** With the next offer, and again where that was void. `taskId`: of one of those that are launched. */
    onOffer(taskId: string, launch: (offer: Offer) => Promise<unknown>) {
      [wanted, isDue] = [{ taskId, launch }, true];
    },
    reaches: async (id: string, status: Partial<TaskStatus>) =>
      await expect.poll(() => statuses.get(id), { timeout: 60_000 }).toMatchObject(status),
  };
}
