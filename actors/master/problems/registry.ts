/** Derives the cluster's list of problems from the sources that the leader's components add. */
import {
  compareSeverity,
  getProblemKey,
  isMuted,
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
  private readonly isOperator: (user: string) => boolean;

  constructor(isOperator: (user: string) => boolean) {
    this.isOperator = isOperator;
  }

  add(source: ProblemSource): void {
    this.sources.push(source);
  }

  /** Returns one problem for each code and object, the most severe first, without a bound. */
  listAll(): Problem[] {
    const found = this.sources
      .flatMap((source) => Array.from(source(), (problem) => this.limitSeverity(problem)))
      .sort(compareSeverity);
    return Array.from(Map.groupBy(found, getProblemKey).values(), merge);
  }

  /**
   * Returns the list that people see, the most severe first. If a code has more than
   * `PROBLEMS_PER_CODE_MAX` problems, one with the object `more` stands for the rest.
   */
  list(): Problem[] {
    return [...Map.groupBy(this.listAll().map(this.annotate), ({ code }) => code).values()]
      .flatMap(truncate)
      .sort(compareSeverity);
  }

  /**
   * A user can make their own service or domain fail, which must not degrade the cluster for
   * everybody. If a host is the cause, that has a problem of its own.
   */
  private limitSeverity(problem: Problem): Problem {
    const { owner, severity } = problem;
    if (severity === 'warning' || owner === undefined || this.isOperator(owner)) return problem;
    return { ...problem, severity: 'warning' };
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

/**
 * Returns the items with the most severe problem first. One user may have hundreds of failing
 * schedules, which would push another's only one, or a filling disk, out of a bounded list. So within
 * a severity, we take the first problem of each code and owner, then the second, and so on.
 */
export function sortFairly<Item>(items: Iterable<Item>, getProblem: (item: Item) => Problem) {
  const getGroup = ({ severity, code, owner }: Problem) => `${severity} ${code} ${owner}`;
  return [...Map.groupBy(items, (item) => getGroup(getProblem(item))).values()]
    .flatMap((group) => group.map((item, rank) => ({ item, rank })))
    .sort((a, b) => compareSeverity(getProblem(a.item), getProblem(b.item)) || a.rank - b.rank)
    .map(({ item }) => item);
}

/** Muted problems are left out first, so the entry for the rest is muted only if all of them are. */
function truncate(problems: Problem[]): Problem[] {
  if (problems.length <= PROBLEMS_PER_CODE_MAX) return problems;
  const unmuted = problems.filter((one) => !isMuted(one));
  const ordered = [...sortFairly(unmuted, (one) => one), ...problems.filter(isMuted)];
  const rest = ordered.splice(PROBLEMS_PER_CODE_MAX);
  const { owner, cause, tasks, agentId, ...worst } = rest[0]!;
  const message = `the list leaves out ${rest.length} more with the code ${worst.code}`;
  return [...ordered, { ...worst, object: 'more', message, remedy: 'solve the others first' }];
}
