/** Publishes equal task requests without a reply subject, and counts the tasks that they create. */
import type { NatsConnection } from 'nats';
import { isFinal } from '#protocol/tasks/task-states.ts';
import type { TaskView } from '#protocol/tasks/task-views.ts';
import { pause, RETRY_TIMEOUT_MS, requestJson } from './harness.ts';

const PUBLISH_INTERVAL_MS = 100;

export class Publisher {
  published = 0;
  private readonly client: NatsConnection;
  private readonly name: string;
  private readonly payload: string;

  constructor(client: NatsConnection, name: string, command: string) {
    this.client = client;
    this.name = name;
    this.payload = JSON.stringify({ name, command, resources: { cpus: 0.01, mem: 16 } });
  }

  /** Publishes ten requests a second while `goesOn`, and resolves when NATS has them all. */
  async publishWhile(goesOn: () => boolean): Promise<void> {
    for (; goesOn(); await pause(PUBLISH_INTERVAL_MS)) {
      this.client.publish('mz.task.submit', this.payload);
      this.published += 1;
    }
    await this.client.flush();
  }

  /** Waits until as many tasks have ended as were published, or for `timeoutMs`. Returns the tasks. */
  async waitForTasks(timeoutMs: number): Promise<TaskView[]> {
    const untilMs = performance.now() + timeoutMs;
    for (; ; await pause(200)) {
      const tasks = await this.listTasks().catch(() => []);
      const isDone = tasks.length >= this.published && tasks.every(({ state }) => isFinal(state));
      if (isDone || performance.now() > untilMs) return tasks;
    }
  }

  async listTasks(after?: string): Promise<TaskView[]> {
    const request = { name: this.name, after, limit: 500 };
    const reply = await requestJson(this.client, 'mz.task.list', request, RETRY_TIMEOUT_MS);
    const tasks = reply.tasks as TaskView[];
    return [...tasks, ...(reply.more ? await this.listTasks(tasks.at(-1)!.taskId) : [])];
  }
}
