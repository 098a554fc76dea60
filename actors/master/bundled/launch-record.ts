/** The part of a launch that its task's record stores: what the task itself does not imply. */
import { requireValid } from '#protocol/core/checks.ts';
import type { AgentId, AttemptId } from '#protocol/core/ids.ts';
import type { TaskInfo } from '#protocol/frameworks/framework-api.ts';
import { getReservation } from '#protocol/resources/mesos-resources.ts';
import { DEFAULT_ROLE } from '#protocol/resources/role-names.ts';
import { storedLaunch } from '#protocol/znodes/stored-records.ts';
import type { StoredLaunch } from '../../client/system/launch-host.ts';
import {
  type DecodedLaunch,
  fromLaunchNode,
  type Launch,
  type LaunchNode,
  toLaunchNode,
} from '../model/launch.ts';

type Implied = 'info' | 'agentId' | 'resources' | 'user' | 'stagedAtMs' | 'pending';

/** Fields with their default values are omitted. */
export interface LaunchRecordFields extends Partial<Omit<LaunchNode, Implied | 'chart'>> {
  readonly phase?: LaunchNode['chart']['value'] | undefined;
  readonly killRequested?: true | undefined;
  /** The limit in force, which a suspension extends. */
  readonly timeLimit?: TaskInfo['max_completion_time'];
  /** The resources with their reservation, if they have one. */
  readonly reserved?: TaskInfo['resources'] | undefined;
}

export function toLaunchRecord(launch: Launch): LaunchRecordFields {
  const { info, agentId, resources, user, stagedAtMs, pending, chart, ...node } =
    toLaunchNode(launch);
  return Object.assign(node, {
    phase: chart.value === 'staging' ? undefined : chart.value,
    killRequested: chart.killRequested || undefined,
    role: node.role === DEFAULT_ROLE ? undefined : node.role,
    priority: node.priority || undefined,
    updateNumber: node.updateNumber || undefined,
    statuses: node.statuses || undefined,
    timeLimit: info.max_completion_time,
    reserved: info.resources.some(getReservation) ? info.resources : undefined,
  });
}

/** Throws if the record is invalid, or its task is. */
export function restoreLaunch(stored: StoredLaunch, before?: DecodedLaunch): DecodedLaunch {
  const { path, user, resources, stagedAtMs } = stored;
  const { phase, killRequested, timeLimit, reserved, ...fields } =
    stored.record as LaunchRecordFields;
  const info = stored.buildInfo();
  const node: LaunchNode = {
    role: DEFAULT_ROLE,
    priority: 0,
    updateNumber: 0,
    statuses: 0,
    ...fields,
    info: { ...info, max_completion_time: timeLimit, resources: reserved ?? info.resources },
    agentId: info.agent_id.value as AgentId,
    resources,
    user,
    stagedAtMs,
    chart: { value: phase ?? 'staging', killRequested: killRequested ?? false },
    pending: [],
  };
  requireValid(node, storedLaunch);
  const launch = fromLaunchNode(info.task_id.value as AttemptId, node, before);
  if (!launch.chart.isActive) throw new Error(`the launch is ${phase}, but its task is active`);
  return Object.assign(launch, { path });
}
