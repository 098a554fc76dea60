/**
 * Serves `mz.task.ends`, from which a client reads the ends of tasks in order. The ends are
 * numbered, and a *position* names the last one that the client has read. Long polls are not
 * persisted: after a failover, clients repeat them.
 */

import type { z } from 'zod';
import type { BundledDeps } from '#actors/client/system/bundled-framework.ts';
import type { TimeSlicer } from '#actors/core/time-slicer.ts';
import type { Caller } from '#actors/shared/auth/caller.ts';
import { countEntries, SharedLimit, toHolder } from '#actors/shared/auth/shared-limit.ts';
import { MesozooError } from '#protocol/core/errors.ts';
import { limits } from '#protocol/core/limits.ts';
import type { Steps } from '#protocol/mesos/codec/incremental-writer.ts';
import type { EndsReply, endsRequest } from '#protocol/tasks/task-ends.ts';
import type { HistoryHealth } from '../history/health.ts';
import type { TaskStore } from '../store/task-store.ts';
import { type EndQuery, EndReader } from './reader.ts';
import type { EndSequence } from './sequence.ts';

/** So that many consumers cannot prolong a turn. The others are answered in the following turns. */
const POLLS_PER_TURN = 10;

const pollLimit = new SharedLimit({
  what: 'requests that wait for ends',
  limit: limits.endPolls,
  code: 'TOO_MANY_REQUESTS',
  remedy: 'try again',
});

interface Poll extends EndQuery {
  readonly callerName: string;
  after: number;
  /** The deadline, in monotonic time. */
  readonly untilMs: number;
  readonly respond: (reply: EndsReply) => void;
  readonly refuse: (error: MesozooError) => void;
}

interface Components {
  readonly deps: BundledDeps;
  readonly taskStore: TaskStore;
  readonly ends: EndSequence;
  readonly health: HistoryHealth;
  readonly scans: TimeSlicer;
}

export class EndRequests {
  private readonly components: Components;
  private readonly reader: EndReader;
  private readonly polls = new Set<Poll>();

  constructor(components: Components) {
    const { deps, taskStore, ends: sequence, health } = components;
    const { clock } = deps.ports;
    this.components = components;
    const [archived, calls] = [taskStore.archived!, taskStore.archivedCalls!];
    this.reader = new EndReader({ clock, sequence, health, archived, calls });
  }

  /**
   * Replies exactly once, now or later. Fails with POSITION_INVALID,
   * TOO_MANY_REQUESTS, and as `EndReader.readPage` does.
   */
  add(
    request: z.output<typeof endsRequest>,
    caller: Caller,
    respond: Poll['respond'],
    refuse: Poll['refuse'],
  ): void {
    const { deps, ends, scans } = this.components;
    const { limit, timeoutSeconds } = request;
    const owner = request.owner ?? (caller.may('operate') ? undefined : caller.name);
    const untilMs = deps.ports.clock.monotonicMs() + timeoutSeconds * 1000;
    const begin = (after: number) => {
      const poll = { callerName: caller.name, after, owner, limit, untilMs, respond, refuse };
      if (timeoutSeconds === 0 || ends.getLast(owner) > after) return this.answer(poll);
      const usage = countEntries(this.polls, ({ callerName }) => callerName);
      pollLimit.require(usage, toHolder(caller));
      this.polls.add(poll);
    };
    scans.answer(this.findStart(request.after, owner), begin, refuse);
  }

  /** Answers the polls that have an end or have timed out. Call it after a batch is numbered. */
  answerDue(): void {
    const { deps, ends } = this.components;
    const { clock } = deps.ports;
    const nowMs = clock.monotonicMs();
    const due: Poll[] = [];
    for (const poll of this.polls) {
      // A poll for one owner skips the ends of others while it waits. Otherwise its position could
      // fall behind the oldest end that is retained.
      if (ends.getLast(poll.owner) > poll.after || poll.untilMs <= nowMs) due.push(poll);
      else poll.after = ends.getLast();
    }
    for (const poll of due.slice(0, POLLS_PER_TURN)) this.answer(poll);
    // The empty timer causes another turn, which answers the next polls.
    if (due.length > POLLS_PER_TURN) clock.after(0, () => undefined);
  }

  /** Fails all polls, which would otherwise delay the master's shutdown. */
  failAll(): void {
    for (const { refuse } of this.polls)
      refuse(new MesozooError('UNAVAILABLE', 'the master is shutting down: try again'));
    this.polls.clear();
  }

  private *findStart(after: string, owner: string | undefined): Steps<number> {
    const { ends } = this.components;
    const last = ends.getLast();
    // A position contains the id of a term, which is the range of numbers that one leader has
    // assigned. Until the first end is numbered there is none, so we begin one for the reply.
    if (ends.positions.oldest === undefined) ends.positions.claimTerm(last);
    if (after === 'oldest') return yield* this.reader.findOldest(owner);
    return after === 'now' ? last : ends.positions.parse(after, last);
  }

  private answer(poll: Poll): void {
    this.polls.delete(poll);
    try {
      poll.respond(this.reader.readPage(poll));
    } catch (error) {
      if (!(error instanceof MesozooError)) throw error;
      poll.refuse(error);
    }
  }
}
