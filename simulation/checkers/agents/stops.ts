/**
 * Checks that an agent carries out each stop that it has recorded, also after a restart. Most
 * processes soon exit by themselves, so the end of a run would not show a missing signal.
 */
import type { JournalRecord } from '#actors/agent/checkpoint/records.ts';
import type { AgentNode } from '../../nodes/agent.ts';
import type { World } from '../../world/world.ts';

const POLL_MS = 100;
const TOLERANCE_MS = 500;
/** A kill with a shorter grace period starts that period anew. */
const GRACE_PERIODS_MAX = 2;

interface Stop {
  isAbandoned?: boolean;
  graceMs: number;
  /** An upper bound of the time after a warning. */
  atAgeMs?: number | undefined;
  /** How long the current run of the agent could have acted. */
  waitedMs: number;
}

export class StopChecker {
  private readonly world: World;
  private readonly agent: AgentNode;
  /** By attempt id. */
  private readonly stops = new Map<string, Stop>();
  /** The attempts that the current run of the agent has signalled for their stop. */
  private readonly signalled = new Set<string>();

  constructor(world: World, agent: AgentNode) {
    this.world = world;
    this.agent = agent;
    world.events.listen((node, event) => {
      if (node !== agent.name || event !== 'process started') return;
      for (const stop of this.stops.values()) stop.waitedMs = 0;
      this.signalled.clear();
    });
    this.poll();
  }

  onDurable(record: JournalRecord): void {
    if (record.kind !== 'stopping') return;
    const stop: Stop = this.stops.get(record.attemptId) ?? { graceMs: 0, waitedMs: 0 };
    stop.graceMs = Math.max(stop.graceMs, record.graceMs);
    // A second record follows when the time after a warning is over.
    if (stop.atAgeMs !== undefined) stop.waitedMs = 0;
    stop.atAgeMs = record.atAgeMs;
    stop.isAbandoned = record.cause === 'abandoned';
    this.stops.set(record.attemptId, stop);
  }

  onSignal(attemptId: string, signal: string): void {
    const { name, taskProcesses } = this.agent;
    const stop = this.stops.get(attemptId);
    // On a slow disk the agent notes the stop and signals, and the record becomes durable later.
    if (stop !== undefined || taskProcesses.stopNotes.has(attemptId)) this.signalled.add(attemptId);
    if (stop === undefined) return;
    const spec = taskProcesses.running().find(({ sandbox }) => sandbox === attemptId)?.spec;
    const isBatch = spec?.prerequisites !== undefined && spec.env.MESOZOO_SERVICE === undefined;
    if (!stop.isAbandoned || !isBatch) return;
    this.world.situations.reach('a superseded attempt is killed');
    if (signal === 'SIGTERM')
      this.world.violations.report(
        'superseded-without-grace',
        `${name} sends SIGTERM to ${attemptId}, which the master has given up`,
      );
  }

  private poll(): void {
    this.world.scheduler.after(POLL_MS * 1000, () => this.poll());
    const { name, process, disk, taskProcesses } = this.agent;
    if (this.stops.size === 0 || !process.isRunning || disk!.queueLength > 0) return;
    const running = taskProcesses.running().map(({ sandbox }) => sandbox);
    // A launch that hangs gets no signal, and must be given up as soon.
    for (const sandbox of [...running, ...taskProcesses.hanging]) {
      const stop = this.stops.get(sandbox);
      if (stop === undefined || process.actor?.state() === 'stopped') continue;
      stop.waitedMs += POLL_MS;
      const isSignalled = this.signalled.has(sandbox);
      const limitMs =
        TOLERANCE_MS + (stop.atAgeMs ?? 0) + (isSignalled ? GRACE_PERIODS_MAX * stop.graceMs : 0);
      if (stop.waitedMs > limitMs)
        this.world.violations.report(
          'agent-stops',
          `${name} has not ${isSignalled ? 'killed' : 'stopped'} ${sandbox} within ${limitMs} ms of its stop`,
        );
    }
  }
}
