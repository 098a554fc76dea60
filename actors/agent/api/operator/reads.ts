/** The calls about the agent as a whole. */
import type { Mesos } from '../../../../protocol/mesos/messages.ts';
import { demand } from '../../../shared/auth/caller.ts';
import { emptyAnswer } from '../../../shared/http/answers.ts';
import { systemMetrics } from '../../../shared/http/process.ts';
import { versionInfo } from '../../../shared/http/version.ts';
import type { AgentContext } from '../contract.ts';
import { agentInfoView, flagsView, metricsView } from '../views/agent.ts';
import { containersView } from '../views/containers.ts';
import { executorsOf, frameworksOf } from '../views/executors.ts';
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
  GET_FLAGS: read((context) => ({ get_flags: { flags: pairsOf(flagsView(context)) } })),
  GET_METRICS: read((context) => {
    const metrics = pairsOf({
      ...metricsView(context.whole),
      ...systemMetrics(context.ports.ownProcess),
    });
    return { get_metrics: { metrics } };
  }),
  GET_LOGGING_LEVEL: read(({ ports }) => ({
    get_logging_level: { level: ports.ownProcess?.verbosity() ?? 0 },
  })),
  SET_LOGGING_LEVEL: ({ context, reply }, call) => {
    demand(context.caller, 'operate');
    const { level, duration } = call.set_logging_level!;
    context.ports.ownProcess?.setVerbosity(level, duration.nanoseconds / 1e6);
    reply(emptyAnswer(200));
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
  // The masters carry out all operations, and all resources are the agent's own.
  GET_OPERATIONS: read(() => ({ get_operations: {} })),
  GET_RESOURCE_PROVIDERS: read(() => ({ get_resource_providers: {} })),
};

function tasks({ chronicle, attempts, options }: AgentContext) {
  const list = (): Mesos<'Task'>[] => [];
  const [launched_tasks, terminated_tasks, completed_tasks] = [list(), list(), list()];
  for (const executor of executorsOf(chronicle.all()))
    for (const record of executor.tasks) {
      // An attempt stays until its end is acknowledged.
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

function executors({ chronicle }: AgentContext) {
  const all = executorsOf(chronicle.all());
  const shown = (isLive: boolean) =>
    all.filter((each) => each.isLive === isLive).map(({ info }) => ({ executor_info: info }));
  return { get_executors: { executors: shown(true), completed_executors: shown(false) } };
}

function frameworks({ chronicle }: AgentContext) {
  const all = frameworksOf(executorsOf(chronicle.all()));
  const shown = (isLive: boolean) =>
    all.filter((each) => each.isLive === isLive).map(({ info }) => ({ framework_info: info }));
  return { get_frameworks: { frameworks: shown(true), completed_frameworks: shown(false) } };
}

function pairsOf<Value>(byName: Record<string, Value>) {
  return Object.entries(byName).map(([name, value]) => ({ name, value }));
}
