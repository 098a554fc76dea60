/**
 * Uses the counter and queue recipes from several sessions. No increment and no entry may be
 * repeated, or be lost except by a call that did not succeed.
 */
import { type RecipeDeps, toText } from '#actors/client/recipes/common.ts';
import { Counter } from '#actors/client/recipes/counter.ts';
import { Queue } from '#actors/client/recipes/queue.ts';
import type { ClientContext } from './api-session.ts';

const COUNTER_PATH = '/counter';
const QUEUE_PATH = '/entries';
const PAUSE_MS_MAX = 300;

export class SharedValues {
  private readonly context: ClientContext;
  private rounds = 0;
  private readonly sums = new Set<number>();
  private readonly added = new Set<string>();
  private readonly taken = new Set<string>();
  /** Polls that have failed or not returned. Each may have removed an entry. */
  private doubtfulPolls = 0;

  constructor(context: ClientContext) {
    this.context = context;
  }

  /** Repeats an increment, a put and a poll. */
  use(deps: RecipeDeps, isIssuing: () => boolean): void {
    if (!isIssuing()) return;
    const entry = `entry ${this.rounds++}`;
    const queue = new Queue(deps, QUEUE_PATH);
    const repeat = () =>
      deps.clock.after(deps.random.next() * PAUSE_MS_MAX, () => this.use(deps, isIssuing));
    new Counter(deps, COUNTER_PATH).add(1, (result) => {
      if (result.ok) this.recordOnce(this.sums, result.value);
      queue.put(entry, (error) => {
        if (error === undefined) this.added.add(entry);
        this.poll(queue, repeat);
      });
    });
  }

  check(): void {
    const { tree } = this.context;
    const sum = Number(tree.find(COUNTER_PATH, Infinity)?.data ?? 0);
    if (sum < this.sums.size || sum > this.rounds)
      this.report(`the counter is ${sum} after ${this.sums.size} to ${this.rounds} increments`);
    const queued = new Set(tree.listSubtree(QUEUE_PATH, Infinity).map(({ node }) => node.data));
    const lost = [...this.added].filter((entry) => !this.taken.has(entry) && !queued.has(entry));
    if (lost.length > this.doubtfulPolls) this.report(`the queue has lost ${lost}`);
  }

  private poll(queue: Queue, done: () => void): void {
    this.doubtfulPolls++;
    queue.poll((result) => {
      if (result.ok) this.doubtfulPolls--;
      if (result.ok && result.value !== undefined)
        this.recordOnce(this.taken, toText(result.value));
      done();
    });
  }

  private recordOnce<Value>(seen: Set<Value>, value: Value): void {
    if (seen.has(value)) this.report(`two calls returned ${value}`);
    seen.add(value);
  }

  private report(text: string): void {
    this.context.world.violations.report('counter-and-queue', text);
  }
}
