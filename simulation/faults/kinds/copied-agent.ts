/**
 * Boots a second machine with a copy of a running agent's disk, and checks that no master accepts
 * it. A copy may replace a silent original, which the other checkers could not follow. So its messages
 * reach only a master that is in contact with the original.
 */

import type { MasterActor } from '#actors/master/master.ts';
import { type AgentNode, makeAgentNode } from '../../nodes/agent.ts';
import type { ClusterNode } from '../../nodes/node.ts';
import type { Fault, FaultContext } from './context.ts';

const LIFETIME_MS = 5_000;

export function createCopiedAgentFault(context: FaultContext): Fault {
  const { world } = context;
  let count = 0;
  return (target) => {
    const original = context.pick(context.all('agent') as AgentNode[], target);
    if (original?.process.actor?.state() !== 'registered') return;
    const name = `${original.name}-copy${++count}`;
    const report = (what: string) =>
      world.violations.report('one-living-agent', `${name} ${what} while ${original.name} answers`);
    const disk = original.disk!.copyAfterPowerLoss(world.random.fork(name), world.scheduler);
    const { process } = makeAgentNode({
      world,
      number: Number(original.attributes.number),
      total: original.total,
      copy: { name, disk },
      onStart: ({ sandbox }) => report(`has started ${sandbox}`),
      onEnd: () => undefined,
    });
    process.onTurnEnd(() => {
      if (process.actor?.state() === 'registered') report('has registered');
    });
    world.server.arrivalFilters.set(name, (to) =>
      isInContact(
        context.all('master').find((node) => node.name === to),
        original,
      ),
    );
    process.start();
    world.scheduler.after(LIFETIME_MS * 1000, () => process.crash('host'));
  };
}

function isInContact(master: ClusterNode | undefined, original: AgentNode): boolean {
  const { actor, isRunning } = original.process;
  if (!master?.process.isRunning || !isRunning || actor?.state() !== 'registered') return false;
  // biome-ignore lint/complexity/useLiteralKeys: the field is private.
  const kernel = (master.process.actor as MasterActor | undefined)?.['leadership']?.kernel;
  const agent = kernel?.agents.get(actor.agentId);
  if (kernel === undefined || agent?.chart.value !== 'active') return false;
  return kernel.clock.monotonicMs() - agent.lastSeenAtMs < kernel.timing.pingTimeoutMs / 2;
}
