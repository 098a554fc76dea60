/** Adds events to runs, recognizes repeated ones, and answers their senders. */

import { hash } from 'node:crypto';
import type { Clock } from '#actors/ports/actor.ts';
import { MesozooError } from '#protocol/core/errors.ts';
import { limits } from '#protocol/core/limits.ts';
import { DAY_MS } from '#protocol/core/units.ts';
import type { WorkflowEvent } from '#protocol/workflows/transitions.ts';
import type { EventOutcome } from '#protocol/workflows/workflow-api.ts';
import type { RunTask } from '../model/calls.ts';
import { isUserKey } from '../model/identity.ts';
import type { EventKey, Run } from '../model/run.ts';

interface Sender {
  readonly serial: number;
  /** Monotonic. */
  readonly untilMs: number;
  readonly respond: (outcome: EventOutcome) => void;
}

/** Longer than a client repeats a request whose event has been applied. */
const AUTOMATIC_KEY_MS = 600_000;

export class EventInbox {
  private readonly clock: Clock;
  /** Not stored: after a failover, senders repeat their requests. No list is empty. */
  private readonly senders = new Map<RunTask, Sender[]>();

  constructor(clock: Clock) {
    this.clock = clock;
  }

  /** Returns what the run has stored for an earlier event with this key. */
  find({ run }: RunTask, idempotencyKey: string | undefined): EventKey | undefined {
    return idempotencyKey === undefined ? undefined : run.keys?.[toName(idempotencyKey)];
  }

  /** Returns the event's serial. Throws PAYLOAD_TOO_LARGE or TOO_MANY_REQUESTS, and changes nothing. */
  add(task: RunTask, event: WorkflowEvent, idempotencyKey: string | undefined): number {
    const { run } = task;
    const bytes = Buffer.byteLength(JSON.stringify(event));
    if (bytes > limits.runEventBytes)
      throw new MesozooError(
        'PAYLOAD_TOO_LARGE',
        `event: it has ${bytes} bytes as JSON, more than ${limits.runEventBytes}: store the data elsewhere, and send its address`,
      );
    if (Buffer.byteLength(JSON.stringify(run.pending)) + bytes > limits.runPendingBytes)
      throw new MesozooError(
        'TOO_MANY_REQUESTS',
        `the run (task ${task.order}) has ${run.pending.length} events that it has not applied yet: see "mesozoo explain ${task.order}", or try again later`,
      );
    const serial = run.serial + 1;
    if (idempotencyKey !== undefined) this.addKey(task, idempotencyKey, serial);
    run.serial = serial;
    run.pending.push({ kind: 'event', serial, event });
    return serial;
  }

  /** Calls `respond` once: when the event has been applied, or cannot be for now. */
  wait(task: RunTask, serial: number, timeoutMs: number, respond: Sender['respond']): void {
    const untilMs = this.clock.monotonicMs() + timeoutMs;
    if (timeoutMs === 0 || task.run.error !== undefined) respond('queued');
    else this.senders.getOrInsert(task, []).push({ serial, untilMs, respond });
  }

  onApplied(task: RunTask, serial: number, isTaken: boolean): void {
    const key = Object.values(task.run.keys ?? {}).findLast((one) => one.serial === serial);
    if (key !== undefined) key.isTaken = isTaken;
    this.answer(task, (sender) => sender.serial === serial, isTaken ? 'taken' : 'ignored');
  }

  /** For a run that has ended or stopped. */
  answerAll(task: RunTask): void {
    this.answer(task, () => true, task.chart.isFinal ? 'ignored' : 'queued');
  }

  /** For a master that shuts down. */
  answerEverybody(): void {
    for (const task of this.senders.keys()) this.answerAll(task);
  }

  tick(): void {
    const nowMs = this.clock.monotonicMs();
    for (const task of this.senders.keys())
      this.answer(task, ({ untilMs }) => untilMs <= nowMs, 'queued');
  }

  private answer(task: RunTask, isDue: (sender: Sender) => boolean, outcome: EventOutcome): void {
    const senders = this.senders.get(task);
    if (senders === undefined) return;
    const { due = [], rest } = Object.groupBy(senders, (one) => (isDue(one) ? 'due' : 'rest'));
    if (rest === undefined) this.senders.delete(task);
    else this.senders.set(task, rest);
    for (const { respond } of due) respond(outcome);
  }

  /** A user's key is forgotten only when the run needs its room, and then not within a day. */
  private addKey({ run, order }: RunTask, key: string, serial: number): void {
    const nowMs = this.clock.wallMs();
    run.keys ??= {};
    if (Object.keys(run.keys).length >= limits.keysPerRun) forgetKeys(run, nowMs);
    if (Object.keys(run.keys).length >= limits.keysPerRun)
      throw new MesozooError(
        'TOO_MANY_REQUESTS',
        `the run (task ${order}) has had ${limits.keysPerRun} events with a key that it must still remember: try again later, or send fewer events to one run`,
      );
    run.keys[toName(key)] = {
      serial,
      untilMs: nowMs + (isUserKey(key) ? DAY_MS : AUTOMATIC_KEY_MS),
    };
  }
}

function forgetKeys(run: Run, nowMs: number): void {
  const isNeeded = ({ untilMs, isTaken }: EventKey) => isTaken === undefined || untilMs > nowMs;
  run.keys = Object.fromEntries(Object.entries(run.keys!).filter(([, key]) => isNeeded(key)));
}

/** 72 bits, among the keys of one run. */
function toName(key: string): string {
  return hash('sha256', key, 'base64url').slice(0, 12);
}
