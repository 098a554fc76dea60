/**
 * Finds the changes of launches in the applied operations. A launch is stored in a znode of its
 * own, or in the state znode of its task.
 */
import type { TaskNode, TaskStateNode } from '#actors/framework/tasks/model/task-codec.ts';
import { restoreLaunch } from '#actors/master/bundled/launch-record.ts';
import { type Launch, type LaunchNode, toLaunchNode } from '#actors/master/model/launch.ts';
import { LOCAL_USER } from '#protocol/auth/owners.ts';
import type { TaskInfo } from '#protocol/frameworks/framework-api.ts';
import { toMesos } from '#protocol/resources/mesos-resources.ts';
import type { ZnodeOperation } from '#protocol/znodes/operations.ts';
import { treePaths } from '#protocol/znodes/paths.ts';

/** Id of the bundled framework that runs submitted tasks. */
export const TASKS = 'tasks';

export interface LaunchChange {
  readonly frameworkId: string;
  readonly attemptId: string;
  /** Undefined if the launch is no longer stored. */
  readonly node: LaunchNode | undefined;
}

const launchPath = new RegExp(`^${treePaths.frameworks}/([^/]+)/tasks/([^/]+)$`);
const taskPath = new RegExp(`^${treePaths.tasks}/[0-9a-f]{2}/([^/]+)(/state)?$`);

export class LaunchChanges {
  private readonly owners = new Map<string, string>();
  /** The attempts that each task's state znode has launch records for. */
  private readonly inTasks = new Map<string, readonly string[]>();

  *find(operation: ZnodeOperation): Generator<LaunchChange> {
    if (operation.kind !== 'create' && operation.kind !== 'set' && operation.kind !== 'delete')
      return;
    const parse = () =>
      operation.kind === 'delete'
        ? undefined
        : JSON.parse(new TextDecoder().decode(operation.data!));
    const [, frameworkId, attemptId] = launchPath.exec(operation.path) ?? [];
    if (frameworkId !== undefined && attemptId !== undefined) {
      yield { frameworkId, attemptId, node: parse() };
    }
    const [, taskId, state] = taskPath.exec(operation.path) ?? [];
    if (taskId === undefined || operation.kind === 'delete') return;
    if (state !== undefined) yield* this.findInState(taskId, operation.path, parse());
    else {
      const { owner = LOCAL_USER, element }: TaskNode = parse();
      this.owners.set(taskId, (element && this.owners.get(element.array)) ?? owner);
    }
  }

  private *findInState(
    taskId: string,
    path: string,
    { attempt, launches = [] }: TaskStateNode,
  ): Generator<LaunchChange> {
    const changes = launches.flatMap((record, rank) => {
      if (record === null) return [];
      const { attemptId, agentId, resources } = attempt!.ranks?.[rank] ?? attempt!;
      const { stagedAtMs, series } = attempt!;
      const ids = { task_id: { value: attemptId }, agent_id: { value: agentId } };
      const buildInfo = () =>
        ({ ...ids, resources: toMesos(resources), series }) as unknown as TaskInfo;
      const user = this.owners.get(taskId)!;
      const launch = restoreLaunch({ record, path, user, resources, stagedAtMs, buildInfo });
      return { frameworkId: TASKS, attemptId, node: toLaunchNode(launch as Launch) };
    });
    const attemptIds: string[] = changes.map(({ attemptId }) => attemptId);
    for (const attemptId of this.inTasks.get(taskId) ?? [])
      if (!attemptIds.includes(attemptId)) yield { frameworkId: TASKS, attemptId, node: undefined };
    this.inTasks.set(taskId, attemptIds);
    yield* changes;
  }
}
