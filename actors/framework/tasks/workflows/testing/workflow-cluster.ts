/** Test fixture: a real master, and fake workers that run real machines. */

import type { WorkflowDefinition } from '#actors/shared/workflows/definition.ts';
import { toWorkflowFunction } from '#actors/shared/workflows/workflow-function.ts';
import type { RunView } from '#protocol/workflows/run-views.ts';
import type { WorkflowEvent } from '#protocol/workflows/transitions.ts';
import { CallCluster, type FakeWorker } from '../../calls/testing/call-cluster.ts';

export class WorkflowCluster extends CallCluster {
  /** Returns a worker that serves the workflows, and leaves the calls of `functions` running. */
  deploy(workflows: readonly WorkflowDefinition[], functions: readonly string[] = []): FakeWorker {
    const all = workflows.map((definition) => {
      const made = toWorkflowFunction(definition, () => undefined);
      if (typeof made === 'string') throw new Error(made);
      return made;
    });
    const declared = all.map(({ run, input, ...declaration }) => declaration);
    return this.addWorker(
      { concurrency: 100, functions: [...declared, ...functions.map((name) => ({ name }))] },
      {
        run({ function: name, input }) {
          try {
            const found = all.find((one) => one.name === name);
            return found && { result: JSON.stringify(found.run(JSON.parse(input!), null!)) };
          } catch (thrown) {
            const { name, message } = thrown as Error;
            return { outcome: 'failed', error: { name, message } };
          }
        },
      },
    );
  }

  /** Sends `mz.workflow.<name>`, lets the run settle, and returns the reply. Throws a refusal. */
  tell(name: string, request: object): Record<string, unknown> {
    const reply = this.ask(`workflow.${name}`, request);
    if (reply.error !== undefined) throw new Error(JSON.stringify(reply.error));
    this.run(50);
    return reply;
  }

  start(workflow: string, id: string, input?: unknown): string {
    return this.tell('start', { workflow, id, input }).taskId as string;
  }

  sendEvent(taskId: string, event: WorkflowEvent, idempotencyKey?: string): unknown {
    return this.tell('send', { taskId, event, idempotencyKey }).outcome;
  }

  getRun(taskId: string): RunView {
    this.run(50);
    return this.tell('get', { taskId }) as unknown as RunView;
  }
}
