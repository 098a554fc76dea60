/** The agent's info, flags and metrics in Mesos' formats. */

import { formatDuration } from '#protocol/mesos/durations.ts';
import type { Mesos } from '#protocol/mesos/messages.ts';
import { formatMesosResources } from '#protocol/mesos/resource-format.ts';
import { toMesos, toMesosAttributes } from '#protocol/resources/mesos-resources.ts';
import { RECOVERY_TIMEOUT } from '../../executors/custom/translation.ts';
import { defaultAgentTiming } from '../../model/options.ts';
import type { AgentContext, ServerContext } from '../context/context.ts';
import { groupByExecutor, groupByFramework } from './executors.ts';
import { getTaskState } from './tasks.ts';

export function agentInfoView({ options, registration }: AgentContext): Mesos<'AgentInfo'> {
  return {
    hostname: options.hostname,
    port: options.http?.port,
    resources: toMesos(options.total) as readonly Mesos<'Resource'>[],
    attributes: toMesosAttributes(options.attributes),
    id: { value: registration.agentId },
  };
}

/** Returns those Mesos flags that have a meaning for this agent. */
export function flagsView({ options }: AgentContext): Record<string, string> {
  const timing = { ...defaultAgentTiming, ...options.timing };
  const hasPasswords = String(options.http?.credentials !== undefined);
  return {
    authenticate_http_readonly: hasPasswords,
    authenticate_http_readwrite: hasPasswords,
    default_role: '*',
    executor_registration_timeout: formatDuration(timing.executorRegistrationTimeoutMs),
    executor_shutdown_grace_period: '5secs',
    gc_delay: formatDuration(timing.sandboxRetentionMs),
    hostname: options.hostname,
    port: String(options.http?.port),
    recover: 'reconnect',
    recovery_timeout: RECOVERY_TIMEOUT,
    resources: formatMesosResources(toMesos(options.total)).replaceAll(' ', ''),
    sandbox_directory: '/mnt/mesos/sandbox',
    switch_user: String(options.account?.uid === 0),
    work_dir: options.dataDirectory ?? '',
  };
}

export function metricsView(context: ServerContext): Record<string, number> {
  const { options, history, attempts, registration, ports, started } = context;
  const executors = groupByExecutor(history.live());
  const states = executors.flatMap(({ tasks }) => tasks.map(getTaskState));
  const ownStates = executors.map(({ own }) => own && getTaskState(own));
  const registering = ownStates.filter(
    (state) => state === 'TASK_STAGING' || state === 'TASK_STARTING',
  ).length;
  const terminating = ownStates.filter((state) => state === 'TASK_KILLING').length;
  const { sandboxRetentionMs } = { ...defaultAgentTiming, ...options.timing };
  const figures: Record<string, number> = {
    registered: Number(registration.isAdmitted),
    uptime_secs: (ports.clock.monotonicMs() - started.monotonicMs) / 1000,
    frameworks_active: groupByFramework(executors).length,
    executors_registering: registering,
    executors_running: executors.length - registering - terminating,
    executors_terminating: terminating,
    executors_terminated: history.ends.executors,
    executors_preempted: history.ends.preempted,
    executor_directory_max_allowed_age_secs: sandboxRetentionMs / 1000,
    container_launch_errors: history.ends.failedLaunches,
    valid_status_updates: context.updates.createdCount,
  };
  for (const name of [
    'staging',
    'starting',
    'running',
    'killing',
    'finished',
    'failed',
    'killed',
    'lost',
    'gone',
  ]) {
    const state = `TASK_${name.toUpperCase()}`;
    figures[`tasks_${name}`] =
      history.ends.tasks.get(state) ?? states.filter((each) => each === state).length;
  }
  const addUse = (prefix: string, total: number, used: number) => {
    for (const [kind, value] of Object.entries({ total, used, percent: total && used / total }))
      figures[`${prefix}_${kind}`] = value;
  };
  for (const name of ['cpus', 'mem', 'disk', 'gpus'] as const) {
    // Of a revocable attempt's resources, only the cpus are revocable.
    const [isCpus, lent] = [name === 'cpus', attempts.revocable.allocated[name]];
    addUse(name, options.total[name], attempts.allocated[name] + (isCpus ? 0 : lent));
    addUse(`${name}_revocable`, isCpus ? context.getLendableCpus() : 0, isCpus ? lent : 0);
  }
  return Object.fromEntries(
    Object.entries(figures).map(([name, value]) => [`slave/${name}`, value]),
  );
}
