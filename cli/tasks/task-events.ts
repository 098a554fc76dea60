import { decodeEvent } from '#actors/client/request-client.ts';
import { LOCAL_USER } from '#protocol/auth/owners.ts';
import { createSubjects } from '#protocol/nats/subjects.ts';
import type { TaskEvent } from '#protocol/tasks/task-views.ts';
import type { Connection } from '#runtime/nats/client-connection.ts';

/**
 * Subscribes to the state changes of one task or of all tasks. Covers only the caller's own tasks,
 * unless the last argument selects all users (operators only).
 */
export function watchTaskEvents(
  connection: Connection,
  taskId: string | undefined,
  handler: (event: TaskEvent) => void,
  includesAllUsers = connection.owner === LOCAL_USER,
): { unsubscribe(): void } {
  const { cluster, owner, ports } = connection;
  const listen = (user: string) =>
    ports.transport.subscribe(
      createSubjects(cluster, user).taskEvents((taskId ?? '*') as never),
      ({ payload }) => handler(decodeEvent<TaskEvent>(payload)),
    );
  const all = (includesAllUsers ? [LOCAL_USER, '*'] : [owner]).map(listen);
  return {
    unsubscribe() {
      for (const each of all) each.unsubscribe();
    },
  };
}
