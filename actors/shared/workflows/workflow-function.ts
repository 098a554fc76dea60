/** Makes a workflow a function that a worker can declare and run: its input is a transition. */

import {
  defineFunction,
  type FunctionDefinition,
} from '#protocol/tasks/calls/function-definition.ts';
import type { TransitionRequest } from '#protocol/workflows/transitions.ts';
import { serializeDefinition } from '../machine-definition.ts';
import type { WorkflowDefinition } from './definition.ts';
import { WorkflowEngine } from './engine.ts';

/** XState's id of a machine that has none. */
const NO_ID = '(machine)';

/** Returns the function, or why the workflow cannot run. `print` gets the `log` actions. */
export function toWorkflowFunction(
  definition: WorkflowDefinition,
  print: (...values: unknown[]) => void,
): FunctionDefinition | string {
  const { machine, migrate, name, retentionSeconds, callers } = definition;
  if (name === NO_ID) return 'a workflow has no name: give its machine an "id"';
  const engine = new WorkflowEngine(definition, print);
  const fault = engine.findFault();
  if (fault !== undefined) return `the workflow "${name}" cannot be durable: ${fault}`;
  return defineFunction<unknown, unknown>({
    name,
    retentionSeconds,
    callers,
    workflow: {
      definition: serializeDefinition(machine),
      points: engine.index.listPoints(),
      migrate,
    },
    run: (request) => engine.transition(request as TransitionRequest),
  });
}
