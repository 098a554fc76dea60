/** Translates a framework's calls about a task's processes into requests to the relay. */
import type { AttemptRelay, RelayTarget } from '#actors/client/system/attempt-relay.ts';
import type { Respond } from '#actors/shared/scheduler/handlers.ts';
import { toDataField } from '#protocol/core/codec.ts';
import { MesozooError } from '#protocol/core/errors.ts';
import { limits } from '#protocol/core/limits.ts';
import type { FrameworkCall } from '#protocol/frameworks/framework-api.ts';
import { buildLatestAttemptId } from '#protocol/frameworks/latest-attempt.ts';
import type { Framework } from '../../model/framework.ts';
import { getAttemptIdPrefix } from '../../model/launch.ts';

type RelayedType = 'READ_OUTPUT' | 'FOLLOW_OUTPUT' | 'ATTACH' | 'EXEC' | 'SIGNAL';
type TaskReference = Extract<FrameworkCall, { type: 'ATTACH' }>['attach'];

/** Throws NO_OUTPUT or NOT_RUNNING for an unknown task. */
export function relayCall(
  relay: AttemptRelay,
  framework: Framework,
  call: Extract<FrameworkCall, { type: RelayedType }>,
  respond: Respond,
  refuse: (error: MesozooError) => void,
): void {
  const onBehalfOf = framework.owner;
  if (call.type === 'SIGNAL')
    relay.signal(locateLaunch(framework, call.signal), call.signal, respond, refuse);
  else if (call.type === 'EXEC')
    relay.exec(locateLaunch(framework, call.exec), { ...call.exec, onBehalfOf }, respond, refuse);
  else if (call.type === 'ATTACH')
    relay.attach(locateOutput(framework, call.attach), { onBehalfOf }, respond, refuse);
  else if (call.type === 'READ_OUTPUT')
    relay.readOutput(
      locateOutput(framework, call.read_output),
      call.read_output,
      ({ data, offset, size }) => respond({ ...toDataField(data, respond.format), offset, size }),
      refuse,
    );
  else {
    const target = locateOutput(framework, call.follow_output);
    // A framework that chose the topic could publish under a foreign task id.
    const topic = target.attemptId.replaceAll('.', '-');
    relay.follow(
      target,
      { topic, listeners: [framework.owner] },
      ({ stdoutOffset: stdout_offset, stderrOffset: stderr_offset }) =>
        respond({ topic, lease_ms: limits.followLeaseMs, stdout_offset, stderr_offset }),
      refuse,
    );
  }
}

function locateLaunch(framework: Framework, { task_id }: TaskReference): RelayTarget {
  const taskId = task_id.value;
  const launch = framework.launches.get(taskId);
  if (launch === undefined) throw new MesozooError('NOT_RUNNING', `task ${taskId} is not running`);
  const { attemptId, agentId } = launch;
  return { attemptId, agentId, external: { frameworkId: framework.id, taskId } };
}

/**
 * The master forgets a task once its terminal update is acknowledged. The framework must then name
 * the agent, which still has the output.
 */
function locateOutput(framework: Framework, { task_id, agent_id }: TaskReference): RelayTarget {
  const taskId = task_id.value;
  const launch = framework.launches.get(taskId);
  const agentId = launch?.agentId ?? agent_id?.value;
  if (agentId === undefined)
    throw new MesozooError(
      'NO_OUTPUT',
      `unknown task ${taskId}: if its terminal update was acknowledged, specify its agent in "agent_id"`,
    );
  // The tasks of a custom executor share the executor's sandbox.
  const known = launch?.membership?.isCustom ? launch.membership.executor : launch?.attemptId;
  const attemptId = known ?? buildLatestAttemptId(getAttemptIdPrefix(framework, taskId));
  return { attemptId, agentId, external: { frameworkId: framework.id, taskId } };
}
