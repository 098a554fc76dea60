/**
 * Records of agents of before, when an order said in words of its own what to run: read in the words of today, so that
 * tasks outlive the change of version. Nothing writes them any more.
 */

import type { ExecutorName } from '../../../../protocol/agents/orders.ts';
import type { AttemptId } from '../../../../protocol/core/ids.ts';
import { toMesos } from '../../../../protocol/resources/entries.ts';
import type { Resources } from '../../../../protocol/resources/resources.ts';
import type { TaskInfo } from '../../../../protocol/tasks/spec/task-info.ts';
import type { LaunchSpec } from '../../../ports/processes.ts';
import type { JournalRecord } from './records.ts';

export type FormerRecord = FormerLaunch | FormerStart;

interface FormerStart {
  readonly kind: 'started';
  readonly attemptId: AttemptId;
  readonly identity: object;
  readonly atMs: number;
}

interface FormerLaunch {
  readonly kind: 'attempt';
  readonly refused: boolean;
  readonly spec: {
    readonly attemptId: AttemptId;
    readonly name: string;
    readonly argv: readonly string[];
    readonly env: Readonly<Record<string, string>>;
    readonly user?: string;
    readonly limits?: LaunchSpec['limits'];
    readonly resources: Resources;
    readonly timeoutMs?: number;
    readonly killGraceMs: number;
    readonly executor: ExecutorName;
  };
}

export function withoutFormer(record: JournalRecord | FormerRecord): JournalRecord {
  if ('identity' in record) {
    const { identity, ...started } = record;
    return { ...started, handle: identity };
  }
  if (record.kind !== 'attempt') return record;
  const { spec, refused } = record;
  const { attemptId, executor } = spec;
  if (refused) return { kind: 'refused', attemptId };
  return { kind: 'launch', task: { attemptId, info: infoOf(spec), executor } };
}

const nanoseconds = (milliseconds: number) => ({ nanoseconds: milliseconds * 1e6 });

function infoOf(spec: FormerLaunch['spec']): TaskInfo {
  const { attemptId, name, argv, env, user, resources, timeoutMs, killGraceMs } = spec;
  return {
    name,
    task_id: { value: attemptId },
    // Nobody asks: it is the agent that reads this.
    agent_id: { value: 'this' },
    resources: [...toMesos(resources)],
    command: {
      shell: false,
      value: argv[0],
      arguments: [...argv],
      environment: {
        variables: Object.entries(env).map(([name, value]) => ({ name, value })),
      },
      user,
    },
    container: { rlimit_info: { rlimits: rlimitsOf(spec.limits) } },
    kill_policy: { grace_period: nanoseconds(killGraceMs) },
    max_completion_time: timeoutMs === undefined ? undefined : nanoseconds(timeoutMs),
  };
}

const MIB = 1024 * 1024;

function rlimitsOf({ openFiles, addressSpaceMiB, fileSizeMiB }: LaunchSpec['limits'] = {}) {
  return [
    { type: 'RLMT_NOFILE' as const, hard: openFiles },
    { type: 'RLMT_AS' as const, hard: addressSpaceMiB && addressSpaceMiB * MIB },
    { type: 'RLMT_FSIZE' as const, hard: fileSizeMiB && fileSizeMiB * MIB },
  ].filter(({ hard }) => hard !== undefined);
}
