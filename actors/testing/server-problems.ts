import { formatProblem, isServerProblem, type Problem } from '#protocol/cluster/problems.ts';

/** Returns the texts of the servers' own problems in a reply of `cluster.state`. */
export function listServerProblems(state: unknown): string[] {
  return (state as { problems: Problem[] }).problems.filter(isServerProblem).map(formatProblem);
}
