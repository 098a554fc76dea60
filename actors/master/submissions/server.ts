/**
 * The leader's side of `mz.task.submit`: passes the retained requests to the dispatcher in the
 * order of their arrival, commits a receipt with each outcome, and then sends the answer.
 *
 * Every master retains the requests that it hears, so that a failover loses none. A *receipt* tells
 * the standbys that a request was handled. None are written until the cluster has had a standby.
 */

import { type ErrorBody, MesozooError } from '#protocol/core/errors.ts';
import type { TaskId } from '#protocol/core/ids.ts';
import { limits } from '#protocol/core/limits.ts';
import { holdCauseTexts } from '#protocol/tasks/hold-causes.ts';
import type { TaskState } from '#protocol/tasks/task-states.ts';
import type { AclEntry } from '#protocol/znodes/operations.ts';
import { treePaths } from '#protocol/znodes/paths.ts';
import { concatWriteGroups, type WriteGroup } from '../../client/system/bundled-framework.ts';
import { systemAcl } from '../../client/system-acl.ts';
import type { Clock } from '../../ports/actor.ts';
import type { NatsDispatcher, SubmitOutcome } from '../api/nats/dispatcher.ts';
import { NEXT_LEADER_MS } from '../api/nats/held-requests.ts';
import type { Kernel } from '../kernel/kernel.ts';
import type { SubmissionListener, SubmissionSink } from './listener.ts';
import {
  type Receipt,
  ReceiptWriter,
  type StoredReceipts,
  type UnwrittenReceipt,
} from './receipts.ts';
import { type Answered, hasKey, type Retained } from './retained-requests.ts';

export interface SubmissionServerDeps {
  readonly kernel: Kernel;
  /** Its timers outlive the leadership. */
  readonly masterClock: Clock;
  readonly listener: SubmissionListener;
  readonly dispatcher: NatsDispatcher;
  readonly getRecordPath: (taskId: TaskId) => string;
  /** True after recovery, while no other master can be the leader. */
  readonly mayServe: () => boolean;
}

interface Handled extends UnwrittenReceipt {
  readonly request: Retained;
  /** The task that the request has created or named. */
  readonly taskId?: TaskId;
}

const MESSAGE_CHARACTERS_MAX = 400;
/** Enough for the receipts that a connected standby has not seen yet. */
const RECENT_RECEIPTS = 10_000;

export class SubmissionServer implements SubmissionSink {
  readonly waiting = new Set<Retained>();
  private readonly deps: SubmissionServerDeps;
  /** Passed to the dispatcher, and not committed yet. */
  private readonly started = new Set<Retained>();
  /** The started requests that have used up an unmatched receipt. */
  private readonly inDoubt = new Set<Retained>();
  private handled: Handled[] = [];
  /** Requests that were committed, but whose answers may not have reached NATS. */
  private unanswered: readonly Answered[] | undefined;
  /** Undefined while no receipts are written. */
  private writer: ReceiptWriter | undefined;
  /** While no receipts are written: those of the requests that NATS may still delay, oldest first. */
  private readonly unwritten: { readonly receipt: Receipt; readonly atMs: number }[] = [];
  /** The digests of the latest committed receipts, of which the first has the index `recentFrom`. */
  private readonly recent: string[] = [];
  private recentFrom = 0;
  private candidates: { stop(): void } | undefined;
  private hasStandby = false;
  private hasTakenOver = false;

  constructor(deps: SubmissionServerDeps) {
    this.deps = deps;
  }

  get mayServe(): boolean {
    return this.hasTakenOver && this.deps.mayServe();
  }

  takeOver(stored: StoredReceipts | undefined): void {
    const { clock, client } = this.deps.kernel;
    this.hasTakenOver = true;
    for (const request of this.deps.listener.requests.all) this.waiting.add(request);
    this.recentFrom = stored?.next ?? 0;
    if (stored !== undefined) this.writer = new ReceiptWriter(clock, stored);
    else
      this.candidates = client.follow('children', treePaths.masters, (answer) => {
        if (!answer.ok || answer.value.kind !== 'children') return;
        const names = answer.value.children;
        this.hasStandby =
          names.filter((name) => name.startsWith(treePaths.masterPrefix)).length > 1;
      });
  }

  add(request: Retained): void {
    // The listener is still reading the receipts, which may show that this request was handled. If
    // it was not, `takeOver` adds it.
    if (!this.hasTakenOver) return;
    this.waiting.add(request);
    this.serveWaiting();
  }

  answerAgain(requests: readonly Answered[]): void {
    this.unanswered = [...new Set([...(this.unanswered ?? []), ...requests])];
  }

  hasHandledSince(digest: string, position: number): boolean {
    return position < this.recentFrom || this.recent.includes(digest, position - this.recentFrom);
  }

  /** Called in every turn. */
  serveWaiting(): void {
    if (!this.mayServe) return;
    this.sendOverdueAnswers();
    for (const request of this.waiting) {
      this.waiting.delete(request);
      this.start(request);
    }
  }

  /** Adds the receipts of this turn to its changes. Call it just before they are sent. */
  addReceipts(changes: Iterable<WriteGroup>, acl: AclEntry[]): Iterable<WriteGroup> {
    const { handled, writer } = this;
    const { writes, masterLimits } = this.deps.kernel;
    this.handled = [];
    if (writer === undefined) {
      if (handled.length > 0) writes.afterCommit(() => this.release(handled));
      this.keepUnwritten(handled);
      return concatWriteGroups([changes, this.enableReceipts(acl)]);
    }
    if (handled.length === 0) return concatWriteGroups([changes, writer.takeDeletions()]);
    // Of several requests with one idempotency key, the first has created the task.
    const creators = new Map(handled.toReversed().map((one) => [one.taskId, one]));
    for (const [taskId, one] of creators) one.taskPath = taskId && this.deps.getRecordPath(taskId);
    const written: Handled[] = [];
    writes.afterCommit(() => this.onCommitted(written));
    return concatWriteGroups([
      writer.takeDeletions(),
      writer.addTo(changes, handled, acl, written, masterLimits.multiOperationsMax),
    ]);
  }

  /** Without receipts, no successor may come to answer the remaining requests. */
  end(): void {
    const { masterClock, listener, dispatcher } = this.deps;
    for (const { digest } of this.inDoubt) listener.unmatched.add(digest);
    if (!listener.hasReceipts) {
      const fail = (requests: Iterable<Retained>) => {
        for (const request of requests)
          if (request.reply !== undefined) dispatcher.failSubmission(request);
      };
      const unstarted = [...listener.requests.all].filter((request) => !this.started.has(request));
      fail(this.started);
      // The next leader may have heard these too, and the error must not overtake its reply.
      if (unstarted.length > 0) masterClock.after(NEXT_LEADER_MS, () => fail(unstarted));
    }
    listener.endLeadership();
  }

  /** The first standby may still hear these requests, and then needs their receipts. */
  private keepUnwritten(handled: readonly Handled[]): void {
    const { unwritten } = this;
    const nowMs = this.deps.kernel.clock.monotonicMs();
    const keptAt = unwritten.findIndex(({ atMs }) => nowMs - atMs < limits.requestDelayMs);
    unwritten.splice(0, keptAt < 0 ? unwritten.length : keptAt);
    for (const { request } of handled) unwritten.push({ receipt: [request.digest], atMs: nowMs });
  }

  private enableReceipts(acl: AclEntry[]): WriteGroup[] {
    const { clock, options, writes } = this.deps.kernel;
    if (!this.hasStandby) return [];
    this.candidates?.stop();
    this.writer = new ReceiptWriter(clock, undefined);
    const unwritten = this.unwritten.splice(0);
    this.recentFrom = unwritten.length;
    writes.afterCommit(() => this.deps.listener.onReceiptsEnabled(unwritten.length));
    return [
      [{ op: 'create', path: treePaths.receipts, data: '', acl: systemAcl(options.digest) }],
      ...this.writer.addTo([], unwritten, acl, []),
    ];
  }

  private start(request: Retained): void {
    const { listener, dispatcher } = this.deps;
    this.started.add(request);
    if (listener.unmatched.take(request.digest)) this.inDoubt.add(request);
    // A key prevents a second task by itself.
    const holdCause = this.inDoubt.has(request) && !hasKey(request) ? 'repeat' : undefined;
    const record = (outcome: SubmitOutcome) =>
      this.record(request, holdCause === undefined ? outcome : markRefusalAsRepeat(outcome));
    if (request.isTruncated) record({ error: describeOverflow('this request was dropped') });
    else dispatcher.submit(request, record, holdCause);
  }

  private record(request: Retained, outcome: SubmitOutcome): void {
    const { kernel, dispatcher } = this.deps;
    const { digest } = request;
    if ('error' in outcome) {
      // The refusal of a request without an inbox is published as an event, whose task id follows
      // from the seed. The receipt has the seed, so that a successor repeats the event with the
      // same id.
      const seed = kernel.random.next();
      const receipt: Receipt = this.writer ? [digest, this.seal(outcome.error, seed)] : [digest];
      this.handled.push({ request, receipt });
      dispatcher.afterCommit(() => dispatcher.refuseSubmission(request, outcome.error, seed));
      return;
    }
    const { taskId, state, number } = outcome.reply;
    const hasReply = request.reply !== undefined;
    const receipt: Receipt = hasReply ? [digest, [taskId, state, number]] : [digest];
    this.handled.push({ request, receipt, taskId: taskId as TaskId });
    if (hasReply) dispatcher.afterCommit(() => dispatcher.answerSubmission(request, outcome.reply));
  }

  private seal(error: ErrorBody, seed: number): string {
    const { seal, random } = this.deps.kernel;
    const message = error.message.slice(0, MESSAGE_CHARACTERS_MAX).toWellFormed();
    const refusal = JSON.stringify({ error: { ...error, message }, seed });
    return seal.seal({ variables: { refusal }, files: [] }, random);
  }

  private sendOverdueAnswers(): void {
    const { kernel, listener, dispatcher } = this.deps;
    for (const [subject, count] of listener.takeDropped()) {
      const error = describeOverflow(`up to ${count} task requests were dropped`);
      const request = { subject, payload: Buffer.from('{"name":"dropped"}') };
      dispatcher.refuseSubmission(request, error, kernel.random.next());
    }
    if (this.unanswered === undefined) return;
    for (const { request, receipt } of this.unanswered) {
      const [, answer] = receipt;
      if (typeof answer === 'string') {
        const { error, seed } = JSON.parse(kernel.seal.unseal(answer)?.variables.refusal ?? '{}');
        dispatcher.refuseSubmission(request, MesozooError.fromBody(error).toBody(), seed ?? 0);
      } else if (Array.isArray(answer)) {
        const [taskId, state, number] = answer;
        dispatcher.answerSubmission(request, {
          taskId,
          number: number ?? undefined,
          state: state as TaskState,
        });
      }
    }
    this.unanswered = undefined;
    listener.announce([]);
  }

  private onCommitted(written: readonly Handled[]): void {
    for (const { request } of written) this.recent.push(request.digest);
    if (this.recent.length > 2 * RECENT_RECEIPTS)
      this.recentFrom += this.recent.splice(0, this.recent.length - RECENT_RECEIPTS).length;
    this.deps.listener.announce(written);
    this.release(written);
  }

  private release(handled: readonly Handled[]): void {
    for (const { request } of handled) {
      this.started.delete(request);
      this.inDoubt.delete(request);
      this.deps.listener.requests.remove(request);
    }
  }
}

/** The sender may get two refusals for one request. */
function markRefusalAsRepeat(outcome: SubmitOutcome): SubmitOutcome {
  if (!('error' in outcome)) return outcome;
  const message = `${outcome.error.message} (this request ${holdCauseTexts.repeat})`;
  return { error: { ...outcome.error, message } };
}

function describeOverflow(what: string): ErrorBody {
  return new MesozooError(
    'TOO_MANY_REQUESTS',
    `${what}, because too many waited for a leading master, or for too long: submit again`,
  ).toBody();
}
