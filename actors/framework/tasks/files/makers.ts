/** An array remembers which agents have the files of its elements. */
import type { Task } from '../model/task.ts';

/** Of an array whose elements make files: they may leave the tree long before anybody asks. */
export interface MadeByArray {
  /** Host names by agent id: where an element has finished. */
  readonly agents: Readonly<Record<string, string>>;
  /** Of a retry, which has only the elements that did not finish, and stands for the others too. */
  readonly earlier?: { readonly submission: string; readonly indices: string };
}

/** An element has ended. */
export function noteMaker({ element, attempt, request, chart }: Task): void {
  const progress = element!.array.array!;
  if (request.makes === undefined || chart.state !== 'TASK_FINISHED') return;
  const { agentId, hostname } = attempt!;
  if (progress.made?.agents[agentId] !== undefined) return;
  progress.made = { ...progress.made, agents: { ...progress.made?.agents, [agentId]: hostname } };
}
