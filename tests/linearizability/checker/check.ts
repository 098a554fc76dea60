/**
 * Linearizability checker (Herlihy & Wing 1990). It searches for a sequential order in which each
 * operation takes effect between its call and its return, using Wing & Gong's algorithm with Lowe's
 * memoization. Each path is checked separately, because linearizability is compositional.
 */
import { describe, isUnknown, type Operation, type Register } from './history.ts';
import { RegisterModel } from './register.ts';
import { Timeline, type TimelineEntry } from './timeline.ts';

export type Verdict =
  | { readonly kind: 'linearizable' }
  | {
      readonly kind: 'violation';
      readonly path: string;
      /** Describes the longest linearizable prefix and the operations that cannot follow it. */
      readonly explanation: string;
    }
  /** The search exceeded its step limit. */
  | { readonly kind: 'undecided'; readonly path: string };

/**
 * A valid history takes about one step per operation; only invalid ones with many unknown outcomes
 * take more.
 */
const STEPS_MAX = 5_000_000;
const LAST_SHOWN = 8;
const CANDIDATES_SHOWN = 12;

/**
 * Returns the verdict of the first path that fails. `initial` is the value of every path before the
 * first call.
 */
export function check(
  operations: readonly Operation[],
  initial: Register,
  stepsMax = STEPS_MAX,
): Verdict {
  for (const [path, ofPath] of Map.groupBy(operations, (operation) => operation.path)) {
    const verdict = new Search(path, ofPath, initial, stepsMax).run();
    if (verdict.kind !== 'linearizable') return verdict;
  }
  return { kind: 'linearizable' };
}

interface Step {
  readonly call: TimelineEntry;
  readonly before: Register;
  /** Backtracking tries no alternative to this step. */
  readonly isOnlyChoice: boolean;
  /** Equivalence classes of the operations already tried at this position. */
  readonly tried: Set<string>;
}

class Search {
  private readonly path: string;
  private readonly model: RegisterModel;
  private readonly timeline: Timeline;
  private readonly stepsMax: number;
  private readonly steps: Step[] = [];
  private readonly done: Uint32Array;
  private readonly seen = new Set<string>();
  private register: Register;
  private open: number;
  private deepest = '';
  private fewestOpen = Number.POSITIVE_INFINITY;

  constructor(path: string, operations: readonly Operation[], initial: Register, stepsMax: number) {
    this.path = path;
    this.model = new RegisterModel(initial, operations);
    this.timeline = new Timeline(operations);
    this.stepsMax = stepsMax;
    this.done = new Uint32Array(Math.ceil(operations.length / 32));
    this.register = initial;
    // Unknown writes need not take effect.
    this.open = operations.filter((operation) => !isUnknown(operation)).length;
  }

  run(): Verdict {
    let from = this.timeline.first;
    let tried = new Set<string>();
    for (let count = 0; this.open > 0; count += 1) {
      if (count > this.stepsMax) return { kind: 'undecided', path: this.path };
      if (this.advance(from, tried)) {
        from = this.timeline.first;
        tried = new Set();
        continue;
      }
      this.recordDeepest();
      const last = this.backtrack();
      if (last === undefined)
        return { kind: 'violation', path: this.path, explanation: this.deepest };
      from = last.call.next;
      tried = last.tried;
    }
    return { kind: 'linearizable' };
  }

  /**
   * Linearizes the first possible operation, starting at `from`. Only calls before the earliest
   * pending return qualify.
   */
  private advance(from: TimelineEntry | undefined, tried: Set<string>): boolean {
    for (let call = from; call?.isCall; call = call.next) {
      const after = this.model.apply(this.register, call.operation);
      if (after === undefined) continue;
      const likeness = this.model.equivalenceClass(call.operation);
      if (likeness !== undefined && tried.has(likeness)) continue;
      if (likeness !== undefined) tried.add(likeness);
      const isOnlyChoice = this.model.isReadOnly(call.operation);
      this.toggleDone(call);
      if (!isOnlyChoice && this.wasSeen(after)) {
        this.toggleDone(call);
        continue;
      }
      this.steps.push({ call, before: this.register, isOnlyChoice, tried });
      this.timeline.lift(call);
      this.register = after;
      if (!isUnknown(call.operation)) this.open -= 1;
      return true;
    }
    return false;
  }

  /** Undoes steps up to the latest one that has an alternative. */
  private backtrack(): Step | undefined {
    for (;;) {
      const step = this.steps.pop();
      if (step === undefined) return undefined;
      this.timeline.putBack(step.call);
      this.toggleDone(step.call);
      this.register = step.before;
      if (!isUnknown(step.call.operation)) this.open += 1;
      if (!step.isOnlyChoice) return step;
    }
  }

  /** Toggles the operation's bit in `done`. */
  private toggleDone({ index }: TimelineEntry): void {
    this.done[index >>> 5]! ^= 1 << (index & 31);
  }

  /**
   * Memoization: whether this set of operations was already linearized with the same resulting
   * register.
   */
  private wasSeen({ data, version }: Register): boolean {
    const bits = Buffer.from(this.done.buffer).toString('latin1');
    const key = `${version} ${data.length} ${data}${bits}`;
    if (this.seen.has(key)) return true;
    this.seen.add(key);
    return false;
  }

  /** Records the deepest dead end, which best explains a violation. */
  private recordDeepest(): void {
    if (this.open >= this.fewestOpen) return;
    this.fewestOpen = this.open;
    const candidates: string[] = [];
    for (let call = this.timeline.first; call?.isCall; call = call.next)
      candidates.push(describe(call.operation));
    const { version, data } = this.register;
    this.deepest = [
      `${this.path}: ${this.steps.length} operations have an order, the last of them`,
      ...this.steps.slice(-LAST_SHOWN).map(({ call }) => `    ${describe(call.operation)}`),
      `  after which it holds "${data}", version ${version}; none of these can follow, and one must:`,
      ...candidates.slice(-CANDIDATES_SHOWN).map((candidate) => `    ${candidate}`),
    ].join('\n');
  }
}
