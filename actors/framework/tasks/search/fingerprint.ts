/** An order-independent hash of a search result, used to detect that the result has changed. */
import { groupOfState, stateGroups } from '#protocol/tasks/task-groups.ts';
import type { SearchSort } from '#protocol/tasks/task-search.ts';
import { type TaskState, taskStates } from '#protocol/tasks/task-states.ts';

const ranks = new Map(taskStates.map((state) => [state, stateGroups.indexOf(groupOfState[state])]));

/** The sort rank of a state. States that need attention come first. */
export const getStateRank = ({ state }: { readonly state: TaskState }) => ranks.get(state)!;

export class Fingerprint {
  private sum = 0;
  private sumWithStates = 0;

  addRow(number: number, rank: number): void {
    this.add(number * 8, rank);
  }

  addElement(number: number, position: number): void {
    this.add(-1 - number * 1021 - position, 0);
  }

  /** Changes when the matched rows or their sort keys change. */
  sumFor(sort: SearchSort): number {
    return sort === 'state' || sort === 'ended' ? this.sumWithStates : this.sum;
  }

  private add(value: number, rank: number): void {
    this.sum = (this.sum + mix(value)) | 0;
    this.sumWithStates = (this.sumWithStates + mix(value + rank)) | 0;
  }
}

function mix(value: number): number {
  const once = Math.imul(value, 0x9e3779b1);
  return Math.imul(once ^ (once >>> 15), 0x85ebca6b);
}
