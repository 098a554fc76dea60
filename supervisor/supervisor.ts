/**
 * The supervisor, the daemon behind `mesozoo up`. It starts NATS, coords, masters and agents on
 * this host, restarts them when they exit, and stops them in order.
 *
 * The statechart machines/supervisor/supervisor.ts owns its state, and decides what ends it. This
 * class performs the effects, and start/ has the sequence of each role.
 */

import { Lifecycle } from '#actors/core/lifecycle.ts';
import {
  type SupervisorContext,
  type SupervisorEvent,
  supervisorMachine,
} from '#machines/supervisor/supervisor.ts';
import { MesozooError } from '#protocol/core/errors.ts';
import { pluralize } from '#protocol/core/format.ts';
import { systemClock } from '#runtime/basics/clock.ts';
import { startIdleGc } from '#runtime/process/idle-gc.ts';
import { BackupScheduler } from './backup/schedule.ts';
import type { ChildExit } from './children/child.ts';
import { ShutdownFollower } from './children/instance-shutdown.ts';
import { ProcessRecorder } from './children/process-recorder.ts';
import { listAgents, reportStopped, reportStoppedTasks } from './children/task-cleanup.ts';
import type { Cluster } from './cluster/cluster.ts';
import { formatExit } from './cluster/status-text.ts';
import type { DataDirectory } from './config/data-directory.ts';
import { readExternalNats } from './config/external-nats.ts';
import { SupervisorInspection } from './core/inspection.ts';
import { formatPath } from './core/paths.ts';
import type { Reporter } from './core/reporter.ts';
import { reportFailure } from './failure.ts';
import { LocalHost } from './hosts/local-host.ts';
import type { ClientContexts } from './hosts/model/enrollment.ts';
import type { LoginManager } from './logins/login-manager.ts';
import { awaitSoleCluster } from './nats/other-clusters.ts';
import { startAgentOnly } from './start/agent-only.ts';
import { startWithExternalNats } from './start/external-nats.ts';
import { startWithOwnNats } from './start/own-nats.ts';
import { createLeftError, type StartPlan } from './start/plan.ts';
import type { OpenParts, StartContext, StartedHost } from './start/steps.ts';
import { onStopSignal, onUncaught } from './stop-signals.ts';
import { endTrial, fallBack } from './upgrade/handover.ts';
import { HostUpgrader } from './upgrade/host-upgrader.ts';

export interface SupervisorDeps {
  readonly plan: StartPlan;
  readonly data: DataDirectory;
  readonly reporter: Reporter;
  readonly contexts: ClientContexts;
}

/** The started cluster, as passed to the `onReady` callback. */
export interface ReadyCluster {
  readonly cluster: Cluster;
  /** Undefined unless the supervisor runs its own nats-server. */
  readonly logins: LoginManager | undefined;
  /** Aborted when the supervisor begins to stop. The stop waits for the callback to return. */
  readonly stopping: AbortSignal;
  /** Resolves at the same moment. */
  readonly stopRequested: Promise<void>;
}

export class Supervisor {
  private readonly context: StartContext;
  private readonly lifecycle: Lifecycle<typeof supervisorMachine>;
  private readonly follower: ShutdownFollower;
  private readonly stopRequested: Promise<void>;
  private readonly startedMs = performance.now();
  private exitCode = 0;

  constructor({ plan, data, reporter, contexts }: SupervisorDeps) {
    const controller = new AbortController();
    const stopping = controller.signal;
    this.stopRequested = new Promise((resolve) =>
      stopping.addEventListener('abort', () => resolve()),
    );
    this.follower = new ShutdownFollower(data, reporter);
    const open: OpenParts = {};
    const host = new LocalHost({ plan, data, reporter, contexts, stopping });
    const upgrader = new HostUpgrader({
      data,
      reporter,
      settings: plan.settings,
      host,
      stopping,
      cluster: () => open.cluster!,
      observer: () => open.connection?.monitor?.observer,
    });
    this.context = {
      plan,
      data,
      reporter,
      host,
      upgrader,
      open,
      stopping,
      backups: new BackupScheduler(data, reporter, stopping),
      recorder: new ProcessRecorder(data, reporter, plan.options.portOffset),
      inspection: new SupervisorInspection(),
      onPrepared: () => this.advance({ type: 'PREPARED' }),
      onChildExit: (exit) => this.onChildExit(exit),
      fail: (error) => this.fail(error),
    };
    const machine = supervisorMachine.provide({
      actions: {
        abortSignal: () => controller.abort(),
        reportFailure: ({ event }) => {
          if ('error' in event) this.exitCode = reportFailure(event.error, data, reporter);
        },
        returnToPreviousRelease: ({ event }) => {
          if ('error' in event) this.returnToPreviousRelease(event.error);
        },
        endTrial,
        awaitRecovery: () => void open.connection?.monitor?.reportRecovery(),
      },
    });
    this.lifecycle = new Lifecycle(machine, {
      id: 'supervisor',
      clock: systemClock,
      input: { isHandover: plan.handover !== undefined, isJoined: plan.joinedAs !== undefined },
    });
  }

  /**
   * Runs the cluster until a signal or an error stops it. Resolves with the exit code after all
   * children have exited.
   */
  async run(onReady: (ready: ReadyCluster) => Promise<void>): Promise<number> {
    const { data, reporter, host, stopping } = this.context;
    onStopSignal(reporter, this.follower, (tasks) =>
      this.lifecycle.trySend({ type: 'STOP_REQUESTED', tasks }),
    );
    onUncaught((error) => this.fail(error));
    void host.whenLeft.then(() =>
      this.lifecycle.trySend({ type: 'HOST_REMOVED', error: createLeftError(data) }),
    );
    try {
      // A step may take long, as the download of nats-server does, so a stop does not wait for it.
      // The abandoned start rejects at its next check of the signal, and the race ignores that.
      const cluster = await Promise.race([this.start(), this.stopRequested]);
      if (cluster && !stopping.aborted) await this.announce(cluster, onReady);
    } catch (error) {
      this.fail(error as Error);
    }
    await this.stopRequested;
    await this.stop();
    return this.exitCode;
  }

  /** Resolves when the children are ready. */
  private async start(): Promise<Cluster> {
    const { plan, data, upgrader } = this.context;
    const { cluster, waitUntilReady } = await startRole(this.context);
    if (plan.handover !== undefined) {
      this.advance({ type: 'HANDOVER_RESUMED' });
      await upgrader.completeRestart(plan.handover);
      this.advance({ type: 'CHILDREN_READY' });
      upgrader.acceptOrders();
      return cluster;
    }
    this.advance({ type: 'CONNECTED' });
    upgrader.acceptOrders();
    await waitUntilReady();
    this.advance({ type: 'CHILDREN_READY' });
    const external = readExternalNats(data, plan.options.nats);
    if (external !== undefined) await awaitSoleCluster(data, external);
    this.advance({ type: 'NO_OTHER_CLUSTER_FOUND' });
    return cluster;
  }

  private async announce(
    cluster: Cluster,
    onReady: (ready: ReadyCluster) => Promise<void>,
  ): Promise<void> {
    const { backups, reporter, open, stopping } = this.context;
    const seconds = (performance.now() - this.startedMs) / 1000;
    reporter.line(`  Ready after ${seconds.toFixed(1)} s.`);
    await onReady({ cluster, logins: open.logins, stopping, stopRequested: this.stopRequested });
    // The chart refuses this event if a stop has begun during `onReady`.
    if (!this.lifecycle.trySend({ type: 'ANNOUNCED' })) return;
    startIdleGc();
    backups.start();
  }

  /** Reports a completed step of the start. Throws if the supervisor has begun to stop meanwhile. */
  private advance(event: SupervisorEvent): void {
    this.context.stopping.throwIfAborted();
    this.lifecycle.send(event);
  }

  /** An error during the stop is only printed: the stop goes on, and keeps its exit code. */
  private fail(error: Error): void {
    if (!this.lifecycle.trySend({ type: 'FAILED', error }))
      this.context.reporter.warn(error.stack ?? String(error));
  }

  /** If the previous release cannot be started either, the children must still be stopped. */
  private returnToPreviousRelease({ message }: Error): void {
    try {
      fallBack(message);
    } catch (error) {
      this.exitCode = reportFailure(error as Error, this.context.data, this.context.reporter);
    }
  }

  private onChildExit(exit: ChildExit): void {
    if (this.context.stopping.aborted) return;
    this.context.reporter.warn(formatExit(exit));
    this.lifecycle.trySend({
      type: 'CHILD_EXITED',
      isFatal: exit.restartInMs === undefined,
      isDuplicate: exit.isDuplicate === true,
      error: createExitError(exit),
    });
  }

  private async stop(): Promise<void> {
    const { host, open } = this.context;
    host.stop();
    // There is no cluster if the start has ended before it started any child.
    if (open.cluster !== undefined) await this.stopChildren(open.cluster);
    open.logins?.close();
    await open.connection?.close();
    await host.afterStop();
    this.lifecycle.send({ type: 'STOPPED' });
  }

  private async stopChildren(cluster: Cluster): Promise<void> {
    const { data, reporter, recorder, open } = this.context;
    const { tasks } = this.lifecycle.snapshot().context as SupervisorContext;
    const sinceMs = Date.now();
    const stopped = cluster.stop(async (kind, count) => {
      // The session and the connection are each closed while their servers can still answer.
      if (kind === 'coord') open.connection?.closeTreeSession();
      if (kind === 'nats') await open.connection?.close();
      reporter.progress(`stopping ${kind === 'nats' ? 'NATS' : pluralize(count, kind)}`);
    }, tasks);
    await this.follower.follow(stopped, 'Ctrl-C or "mesozoo down --now"');
    recorder.clear();
    const agents = tasks === 'keepTasks' ? [] : listAgents(data);
    if (tasks === 'keepTasks')
      reporter.line('    tasks keep running; the next start recovers them');
    else reportStoppedTasks(reporter, data, agents, sinceMs);
    reportStopped(reporter, data, agents, sinceMs, formatPath(data.path));
  }
}

function startRole(context: StartContext): Promise<StartedHost> {
  const { role } = context.plan;
  switch (role.kind) {
    case 'ownNats':
      return startWithOwnNats(context);
    case 'externalNats':
      return startWithExternalNats(context, role.url);
    case 'agentOnly':
      return startAgentOnly(context);
  }
}

/** The error with which the supervisor stops, if the chart decides that this exit ends it. */
function createExitError({ name, log, isDuplicate, hasUnsupportedFormat }: ChildExit): Error {
  if (isDuplicate)
    return new MesozooError(
      'DUPLICATE_IDENTITY',
      `this host stops, because its ${name} is running elsewhere`,
    );
  const code = hasUnsupportedFormat ? 'UNSUPPORTED_FORMAT' : 'WRONG_DATA_DIRECTORY';
  return new MesozooError(code, `${name} cannot run: see ${formatPath(log)}`);
}
