/** The operator API calls that read the agent's state, and the logging level calls. */

import { requirePermission } from '#actors/shared/auth/caller.ts';
import { systemMetrics } from '#actors/shared/http/process-routes.ts';
import { emptyResponse } from '#actors/shared/http/responses.ts';
import { versionInfo } from '#actors/shared/http/version.ts';
import type { Mesos } from '#protocol/mesos/messages.ts';
import type { AgentContext } from '../context/context.ts';
import { agentInfoView, flagsView, metricsView } from '../views/agent.ts';
import { containersView } from '../views/containers.ts';
import { groupByExecutor, groupByFramework } from '../views/executors.ts';
import { taskView } from '../views/tasks.ts';
import { type Call, type CallHandlers, type Exchange, respond } from './exchange.ts';

const read =
  (view: (context: AgentContext, call: Call) => Mesos<'agent.Response'>) =>
  (exchange: Exchange, call: Call) =>
    respond(exchange, {
      type: call.type as Mesos<'agent.Response.Type'>,
      ...view(exchange.context, call),
    });

export const readingCalls: CallHandlers = {
  GET_HEALTH: read(() => ({ get_health: { healthy: true } })),
  GET_VERSION: read(() => ({ get_version: { version_info: versionInfo } })),
  GET_FLAGS: read((context) => ({ get_flags: { flags: toPairs(flagsView(context)) } })),
  GET_METRICS: read((context) => {
    const metrics = toPairs({
      ...metricsView(context.unfiltered),
      ...systemMetrics(context.ports.ownProcess),
    });
    return { get_metrics: { metrics } };
  }),
  GET_LOGGING_LEVEL: read(({ ports }) => ({
    get_logging_level: { level: ports.ownProcess?.verbosity() ?? 0 },
  })),
  SET_LOGGING_LEVEL: ({ context, reply }, call) => {
    requirePermission(context.caller, 'operate');
    const { level, duration } = call.set_logging_level!;
    context.ports.ownProcess?.setVerbosity(level, duration.nanoseconds / 1e6);
    reply(emptyResponse(200));
  },
  GET_AGENT: read((context) => ({ get_agent: { agent_info: agentInfoView(context) } })),
  GET_TASKS: read(tasks),
  GET_EXECUTORS: read(executors),
  GET_FRAMEWORKS: read(frameworks),
  GET_STATE: read((context) => ({
    get_state: { ...tasks(context), ...executors(context), ...frameworks(context) },
  })),
  GET_CONTAINERS: read((context, call) => {
    const containers = containersView(context, call.get_containers?.show_nested === true);
    return containers.length === 0 ? {} : { get_containers: { containers } };
  }),
  // The masters apply all operations, and there are no resource providers.
  GET_OPERATIONS: read(() => ({ get_operations: {} })),
  GET_RESOURCE_PROVIDERS: read(() => ({ get_resource_providers: {} })),
};

function tasks({ history, attempts, options }: AgentContext) {
  const list = (): Mesos<'Task'>[] => [];
  const [launched_tasks, terminated_tasks, completed_tasks] = [list(), list(), list()];
  for (const executor of groupByExecutor(history.all()))
    for (const record of executor.tasks) {
      // An ended attempt counts as terminated until its terminal update is acknowledged.
      const ended = attempts.has(record.attemptId) ? terminated_tasks : completed_tasks;
      (record.end ? ended : launched_tasks).push(taskView(record, executor, options.ip));
    }
  return {
    get_tasks: {
      pending_tasks: [],
      queued_tasks: [],
      launched_tasks,
      terminated_tasks,
      completed_tasks,
    },
  };
}

function executors({ history }: AgentContext) {
  const all = groupByExecutor(history.all());
  const select = (isLive: boolean) =>
    all.filter((each) => each.isLive === isLive).map(({ info }) => ({ executor_info: info }));
  return { get_executors: { executors: select(true), completed_executors: select(false) } };
}

function frameworks({ history }: AgentContext) {
  const all = groupByFramework(groupByExecutor(history.all()));
  const select = (isLive: boolean) =>
    all.filter((each) => each.isLive === isLive).map(({ info }) => ({ framework_info: info }));
  return { get_frameworks: { frameworks: select(true), completed_frameworks: select(false) } };
}

function toPairs<Value>(byName: Record<string, Value>) {
  return Object.entries(byName).map(([name, value]) => ({ name, value }));
}
