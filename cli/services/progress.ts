/** Reports the changes between successive statuses of a service, as lines on stderr. */
import { MesozooError } from '#protocol/core/errors.ts';
import { formatDuration } from '#protocol/core/format.ts';
import type {
  DeploymentState,
  InstanceView,
  ServiceStatus,
} from '#protocol/services/service-views.ts';
import { formatForcedKill } from '#protocol/services/stop-policy.ts';
import type { Context } from '../core/context.ts';
import type { NoteSummary } from './file/notes.ts';
import {
  formatIndexes,
  formatMessage,
  formatPromotionHint,
  formatState,
  paintState,
} from './format.ts';
import { FORCED_KILL_REMEDY } from './health.ts';
import { send } from './requests.ts';

/** Every instance is queued and fails its check for a moment, which needs no explanation. */
const EXPLAIN_AFTER_MS = 2_000;
const ON_TRIAL = 'waiting to see that it stays up (update.minReadySeconds)';

interface Observation {
  readonly instance: InstanceView;
  /** When this client first saw the instance's state, by the monotonic clock. */
  readonly sinceMs: number;
  readonly message?: string;
}

export class ProgressReporter {
  private readonly context: Context;
  private readonly startedAtMs: number;
  private readonly warnings = new Set<string>();
  private readonly notes = new Set<string>();
  private observations: ReadonlyMap<string, Observation> | undefined;
  private endedTasks: ReadonlySet<string> | undefined;
  private waitingFor: string | undefined;
  private deploymentState: DeploymentState | undefined;

  constructor(context: Context) {
    this.context = context;
    this.startedAtMs = context.connection.ports.clock.monotonicMs();
  }

  update(status: ServiceStatus): void {
    const { report, connection, coloured, stderr } = this.context;
    const { name, deployment, ready, updated, desired } = status;
    const nowMs = connection.ports.clock.monotonicMs();
    const elapsed = formatDuration(nowMs - this.startedAtMs).padStart(7);
    const counts = desired > 0 ? `${updated}/${desired} up to date, ${ready} ready  ` : '';
    const groups = Map.groupBy(this.observe(status, nowMs), ({ instance, message }) => {
      const { version, state } = instance;
      const painted = paintState(formatState(state), state, coloured && stderr.isTTY === true);
      return `v${version} ${painted}${message ? `: ${formatMessage(message)}` : ''}`;
    });
    if (deployment.state === 'rollingBack' && this.deploymentState !== deployment.state)
      report(`${name}: ${formatMessage(deployment.message!)}; rolling back`);
    const { waitingFor } = status;
    if (waitingFor && omitNumbers(waitingFor) !== omitNumbers(this.waitingFor))
      report(`${elapsed}  ${name}: ${formatMessage(waitingFor)}`);
    this.waitingFor = waitingFor;
    for (const [change, group] of groups) {
      const indexes = formatIndexes(group.map(({ instance }) => instance.index));
      report(`${elapsed}  ${counts}${name}[${indexes}] ${change}`);
    }
    this.reportForcedKills(status);
    if (deployment.state === 'awaitingPromotion' && this.deploymentState !== deployment.state)
      report(formatPromotionHint(status));
    this.deploymentState = deployment.state;
    for (const warning of status.warnings) {
      const key = omitAmounts(warning);
      if (!this.warnings.has(key)) report(`${name}: warning: ${formatMessage(warning)}`);
      this.warnings.add(key);
    }
  }

  /** Reports each note once. One that another service has reported is left to `repeated`. */
  reportNotes(
    { name, notes = [] }: Pick<ServiceStatus, 'name' | 'notes'>,
    repeated?: NoteSummary,
  ): void {
    for (const note of notes) {
      if (this.notes.has(note)) continue;
      if (repeated?.has(note)) repeated.add(note, name);
      else this.context.report(`${name}: note: ${formatMessage(note)}`);
      repeated?.add(note);
      this.notes.add(note);
    }
  }

  /** After a removal, which also removes the last ends, asks for the tasks that were still there. */
  async reportRemoved(name: string): Promise<void> {
    for (const { instance } of this.observations?.values() ?? []) {
      const { index, taskId } = instance;
      // The instance was still waiting for its task to be submitted, so nothing was killed.
      if (taskId === undefined) continue;
      try {
        const { killedAfterSeconds } = await send(this.context, 'task.get', { taskId });
        this.reportForcedKill(name, index, killedAfterSeconds);
      } catch (error) {
        if (!(error instanceof MesozooError)) throw error;
        // The removal has succeeded, so this is no failure of the command.
        this.context.report(
          `${name}: warning: cannot tell whether ${name}[${index}] was killed after its grace period: ${error.message}`,
        );
        // Each further request would wait for a master as long as this one has.
        if (error.code !== 'NO_TASK') return;
      }
    }
  }

  private reportForcedKills({ name, lastEnds = [] }: ServiceStatus): void {
    // `endedTasks` is undefined at the first poll, whose ends are older than this command.
    for (const { index, taskId, killedAfterSeconds } of lastEnds)
      if (this.endedTasks?.has(taskId) === false)
        this.reportForcedKill(name, index, killedAfterSeconds);
    this.endedTasks = new Set(lastEnds.map(({ taskId }) => taskId));
  }

  private reportForcedKill(name: string, index: number, graceSeconds: number | undefined): void {
    if (graceSeconds === undefined) return;
    this.context.report(
      `${name}: warning: ${name}[${index}] was ${formatForcedKill(graceSeconds)}: ${FORCED_KILL_REMEDY}`,
    );
  }

  /** Records the instances, and returns those that have changed. */
  private observe({ instances }: ServiceStatus, nowMs: number): Observation[] {
    const previous = this.observations;
    const current = new Map<string, Observation>();
    const changed: Observation[] = [];
    for (const instance of instances) {
      const { id, state } = instance;
      const before = previous?.get(id);
      const isNewState = before?.instance.state !== state;
      const sinceMs = isNewState ? nowMs : before!.sinceMs;
      const isBrief = state === 'starting' || state === 'ready';
      const isExplained = !isBrief || nowMs - sinceMs >= EXPLAIN_AFTER_MS;
      const { message = state === 'ready' ? ON_TRIAL : undefined } = instance;
      const now = { instance, sinceMs, message: isExplained ? message : undefined };
      current.set(id, now);
      // At the first poll, an instance that is already available is no news.
      if (previous === undefined && state === 'available') continue;
      if (isNewState || omitNumbers(now.message) !== omitNumbers(before?.message))
        changed.push(now);
    }
    this.observations = current;
    const stopped = [...(previous?.values() ?? [])]
      .filter(({ instance }) => !current.has(instance.id))
      .map(
        ({ instance }): Observation => ({
          instance: { ...instance, state: 'stopped' },
          sinceMs: nowMs,
        }),
      );
    // An instance drains because its replacement has become available, so it is reported after that.
    const rank = ({ instance }: Observation) => Number(instance.state === 'draining');
    return [...stopped, ...changed.sort((a, b) => rank(a) - rank(b))];
  }
}

/** The amounts and times in a message may differ at every poll, while its reason stays the same. */
function omitNumbers(message = ''): string {
  return message.replace(/[\d.]+/g, '');
}

/** A volume's usage changes at every poll. The numbers in names tell warnings apart, and stay. */
function omitAmounts(warning: string): string {
  return warning.replace(/[\d.]+ (%|[KMGT]iB)/g, '');
}
