/** Derives the cluster's list of problems from the sources that the leader's components add. */
import {
  compareSeverity,
  getProblemKey,
  type Problem,
  type ProblemSource,
  type ProblemSources,
} from '#protocol/cluster/problems.ts';

/** With these, the list fits in one message, and the metric has a bounded number of series. */
export const PROBLEMS_PER_CODE_MAX = 20;
const MESSAGE_LENGTH_MAX = 1_000;

export class ProblemRegistry implements ProblemSources {
  /** Adds what no source knows: since when a problem is listed, and whether it is muted. */
  annotate: (problem: Problem) => Problem = (problem) => problem;
  private readonly sources: ProblemSource[] = [];

  add(source: ProblemSource): void {
    this.sources.push(source);
  }

  /** Returns one problem for each code and object, the most severe first, without a bound. */
  listAll(): Problem[] {
    const found = this.sources.flatMap((source) => [...source()]).sort(compareSeverity);
    return Array.from(Map.groupBy(found, getProblemKey).values(), merge);
  }

  /**
   * Returns the list that people see, the most severe first. If a code has more than
   * `PROBLEMS_PER_CODE_MAX` problems, one with the object `more` stands for the rest.
   */
  list(): Problem[] {
    return [...Map.groupBy(this.listAll(), ({ code }) => code).values()]
      .flatMap(truncate)
      .sort(compareSeverity)
      .map(this.annotate);
  }
}

/** Joins several findings about one object, such as two faults of a host. */
function merge(findings: readonly Problem[]): Problem {
  const join = (field: 'message' | 'remedy') =>
    [...new Set(findings.map((one) => one[field]).filter(Boolean))]
      .join('; ')
      .slice(0, MESSAGE_LENGTH_MAX);
  return { ...findings[0]!, message: join('message'), remedy: join('remedy') };
}

function truncate(problems: Problem[]): Problem[] {
  if (problems.length <= PROBLEMS_PER_CODE_MAX) return problems;
  // One user may have hundreds of failing schedules, which would hide another's only one. So we
  // take each owner's first problem, then each owner's second, and so on.
  const ordered = [...Map.groupBy(problems, ({ owner }) => owner).values()]
    .flatMap((owned) => owned.map((problem, rank) => ({ problem, rank })))
    .sort((a, b) => compareSeverity(a.problem, b.problem) || a.rank - b.rank)
    .map(({ problem }) => problem);
  const rest = ordered.splice(PROBLEMS_PER_CODE_MAX);
  const { code, severity } = rest[0]!;
  const message = `the list leaves out ${rest.length} more with the code ${code}`;
  return [
    ...ordered,
    { code, severity, object: 'more', message, remedy: 'solve the others first' },
  ];
}
