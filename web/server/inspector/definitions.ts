/**
 * The charts of this build, for actors that cannot send their own definition because they ended
 * before anybody opened them. A delivery, for example, lasts only milliseconds.
 */
import type { AnyStateMachine } from 'xstate';
import { serializeDefinition } from '../../../actors/shared/machine-definition.ts';
import { agentMachine } from '../../../machines/agent/agent.ts';
import { attemptMachine } from '../../../machines/agent/attempt.ts';
import { deliveryMachine } from '../../../machines/agent/delivery.ts';
import { executorMachine } from '../../../machines/agent/executor.ts';
import { healthMachine } from '../../../machines/agent/health.ts';
import { contenderMachine } from '../../../machines/quorum/contender.ts';
import { coordinatorMachine } from '../../../machines/quorum/coordinator.ts';
import { quiescenceMachine } from '../../../machines/quorum/quiescence.ts';
import { sessionMachine } from '../../../machines/quorum/session.ts';
import { agentStatusMachine } from '../../../machines/scheduling/agent-status.ts';
import { frameworkMachine } from '../../../machines/scheduling/framework.ts';
import { hostMachine } from '../../../machines/scheduling/host.ts';
import { launchMachine } from '../../../machines/scheduling/launch.ts';
import { masterMachine } from '../../../machines/scheduling/master.ts';
import { moveMachine } from '../../../machines/scheduling/move.ts';
import { receiverMachine } from '../../../machines/scheduling/receiver.ts';
import { retentionMachine } from '../../../machines/scheduling/retention.ts';
import { taskMachine } from '../../../machines/scheduling/task.ts';
import { deploymentMachine } from '../../../machines/services/deployment.ts';
import { instanceMachine } from '../../../machines/services/instance.ts';
import { serviceMachine } from '../../../machines/services/service.ts';
import { childMachine } from '../../../machines/supervisor/child.ts';
import type { ActorKind } from '../../../protocol/cluster/inspection-api.ts';

const machines: Readonly<Record<ActorKind, AnyStateMachine>> = {
  coordinator: coordinatorMachine,
  quiescence: quiescenceMachine,
  master: masterMachine,
  retention: retentionMachine,
  receiver: receiverMachine,
  agent: agentMachine,
  'agent-status': agentStatusMachine,
  framework: frameworkMachine,
  launch: launchMachine,
  task: taskMachine,
  service: serviceMachine,
  deployment: deploymentMachine,
  instance: instanceMachine,
  move: moveMachine,
  attempt: attemptMachine,
  health: healthMachine,
  executor: executorMachine,
  delivery: deliveryMachine,
  session: sessionMachine,
  contender: contenderMachine,
  host: hostMachine,
  child: childMachine,
};

/** Returns each kind's machine configuration as JSON text. */
export function listDefinitions(): Record<string, string> {
  return Object.fromEntries(
    Object.entries(machines).map(([kind, machine]) => [kind, serializeDefinition(machine)]),
  );
}
