/**
 * Replays a YARN scenario. Each step starts from YARN's recorded state, so that one difference does
 * not cause others. Only the number of containers that each application gains and loses is
 * compared, not their nodes or order.
 */
import { PASSED, type ScenarioResult, type StepResult } from '../report/results.ts';
import { compare } from './compare.ts';
import { explain } from './explain.ts';
import { ReplayScheduler } from './replay-scheduler.ts';
import type { Act, Step, YarnScenario } from './scenario.ts';
import { YarnState } from './yarn-state.ts';

export function playYarn(scenario: YarnScenario): ScenarioResult {
  const recorded = new YarnState(scenario);
  const ours = new ReplayScheduler(recorded);
  const steps = scenario.steps.map((step, index) => {
    if (step.then.refused === undefined) recorded.begin(step.act);
    const result = playStep(recorded, ours, step);
    recorded.finish(step.then);
    return { ...result, step: `step ${index + 1}, ${formatAct(step.act)}` };
  });
  return { name: scenario.name, steps };
}

function playStep(
  recorded: YarnState,
  ours: ReplayScheduler,
  step: Step,
): Omit<StepResult, 'step'> {
  ours.adopt();
  const decisions = ours.decide(step.act);
  const differences = compare(recorded, step, decisions);
  const outcome = differences.length === 0 ? PASSED : explain(recorded, step, decisions);
  return { outcome, differences };
}

function formatAct(act: Act): string {
  switch (act.kind) {
    case 'submit':
      return `submit ${act.submit}`;
    case 'ask':
      return `ask of ${act.ask}`;
    case 'heartbeat':
      return `heartbeat of ${act.heartbeat.join(', ')}${act.rounds > 1 ? `, ${act.rounds} times` : ''}`;
    case 'complete':
      return `${act.count ?? 'all'} of ${act.complete} complete${act.on === undefined ? '' : ` on ${act.on}`}`;
    case 'end':
      return `end of ${act.end}`;
    case 'refresh':
      return 'refresh';
    case 'removeNode':
      return `node ${act.removeNode} is lost`;
    case 'monitor':
      return `monitor after ${act.monitor} s`;
    case 'run':
      return `run of ${act.run} s`;
  }
}
