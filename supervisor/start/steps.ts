/**
 * The steps that the starts of all roles share. own-nats.ts, external-nats.ts and agent-only.ts put
 * them in order.
 *
 * Ctrl-C can arrive during any `await`, and the stop does not wait for the start. A step that went
 * on would leave a process that nobody stops, so the signal is checked before whatever starts one.
 */

import { FIRST_HOST } from '#protocol/cluster/server-names.ts';
import { lockDataDirectory } from '#runtime/storage/directory-lock.ts';
import type { BackupScheduler } from '../backup/schedule.ts';
import type { ChildExit } from '../children/child.ts';
import { startLogRotation } from '../children/log-file.ts';
import { findChildren, lockForSupervisor, stopPreviousRun } from '../children/orphans.ts';
import type { ProcessRecorder } from '../children/process-recorder.ts';
import { cleanUpRetiredAgents } from '../children/task-cleanup.ts';
import { Cluster } from '../cluster/cluster.ts';
import type { ClusterOptions } from '../cluster/cluster-options.ts';
import type { DataDirectory } from '../config/data-directory.ts';
import { assertClientPortsFree } from '../config/member-ports.ts';
import { buildChildEnv } from '../config/settings-table.ts';
import { readZooCfgFile, type ZooCfgFile } from '../config/zoo-cfg-file.ts';
import type { SupervisorInspection } from '../core/inspection.ts';
import type { Reporter } from '../core/reporter.ts';
import type { LocalHost, PreparedRole } from '../hosts/local-host.ts';
import { getTlsPaths } from '../hosts/model/enrollment.ts';
import { hasOutdatedLink, ownRoot, writeReleaseLink } from '../install/release-links.ts';
import type { LoginManager } from '../logins/login-manager.ts';
import type { HostUpgrader } from '../upgrade/host-upgrader.ts';
import { prepareStartedFile } from '../upgrade/replace-children.ts';
import type { ClusterConnection } from './connection.ts';
import { migrateDirectory, needsMigration } from './earlier-release.ts';
import type { StartPlan } from './plan.ts';

/**
 * What the stop must close. A start can end at any step, so each part is entered before it is
 * opened. An agent-only host has no connection, and only `ownNats` has logins.
 */
export interface OpenParts {
  cluster?: Cluster;
  connection?: ClusterConnection;
  logins?: LoginManager;
}

export interface StartContext {
  readonly plan: StartPlan;
  readonly data: DataDirectory;
  readonly reporter: Reporter;
  readonly recorder: ProcessRecorder;
  readonly inspection: SupervisorInspection;
  readonly host: LocalHost;
  readonly upgrader: HostUpgrader;
  readonly backups: BackupScheduler;
  readonly open: OpenParts;
  /** Aborted when the supervisor begins to stop. */
  readonly stopping: AbortSignal;
  /** Called right before the children start. Throws if the supervisor is stopping. */
  onPrepared(): void;
  onChildExit(exit: ChildExit): void;
  /** Stops the supervisor with an error that has occurred outside the sequence. */
  fail(error: Error): void;
}

/** A host whose children run, but may not be ready yet. */
export interface StartedHost {
  readonly cluster: Cluster;
  /** Also resolves when the supervisor begins to stop. */
  waitUntilReady(): Promise<void>;
}

/** Reads the file of `--zoo-cfg`, if there is one. Throws BAD_ARGUMENT. */
export function readZooCfg({ plan, reporter }: StartContext): ZooCfgFile | undefined {
  const path = plan.options.zooCfg;
  const hasExternalNats = plan.role.kind === 'externalNats';
  const zooCfg = path === undefined ? undefined : readZooCfgFile(path, hasExternalNats);
  for (const warning of zooCfg?.warnings ?? []) reporter.progress(warning);
  return zooCfg;
}

/** Rejects with UNSUPPORTED_FORMAT, WRONG_DATA_DIRECTORY and DUPLICATE_IDENTITY. */
export async function takeDataDirectory(context: StartContext): Promise<void> {
  const { plan, data, host } = context;
  // Refuses the data of another release before anything is written.
  data.readCluster();
  if (plan.handover === undefined) {
    await lockForSupervisor(data);
    // The disk may be a copy of a running host, whose NATS server would disturb the routes.
    await host.claimIdentity(context.fail);
    await supersedeEarlierRelease(context);
  } else {
    // A handover keeps the pid, so `lockForSupervisor` would find this very process in
    // `processes.json`, and refuse it as another supervisor.
    await lockDataDirectory(data.path);
  }
  context.stopping.throwIfAborted();
  startLogRotation(data);
  host.open();
}

/** Rejects with DISK_FULL and DISK_FAILED. */
async function supersedeEarlierRelease(context: StartContext): Promise<void> {
  const { plan, data, reporter } = context;
  if (needsMigration(data)) {
    // The servers of a killed supervisor would write to the files during the copy.
    await stopPreviousRun(data, reporter, context.recorder);
    context.stopping.throwIfAborted();
    migrateDirectory(data, plan.saved, reporter);
  }
  if (hasOutdatedLink(data)) writeReleaseLink(data, 'current', ownRoot);
}

/**
 * Stops the children of a supervisor that was killed, and the tasks of agents that this start no
 * longer has. The children of a handover keep running, to be adopted.
 */
export async function cleanUpPreviousRun(context: StartContext): Promise<void> {
  const { plan, data, reporter, stopping } = context;
  if (plan.handover === undefined) await stopPreviousRun(data, reporter, context.recorder);
  stopping.throwIfAborted();
  await cleanUpRetiredAgents(reporter, data, plan.options.agents);
  stopping.throwIfAborted();
}

type RoleOptions = Pick<
  ClusterOptions,
  'record' | 'secrets' | 'serverLogins' | 'nats' | 'external' | 'env'
> & { readonly zooCfg: ZooCfgFile | undefined };

/** Starts no process yet. Throws BAD_ARGUMENT if ports conflict. */
export function createCluster(
  context: StartContext,
  { zooCfg, env, ...role }: RoleOptions,
): Cluster {
  const { plan, data, host, recorder, open } = context;
  const { masters, agents, portOffset, dnsPort, logLevel } = plan.options;
  return new Cluster(
    {
      ...role,
      ...(zooCfg !== undefined && { zooCfg }),
      data,
      masters,
      agents,
      portOffset,
      dnsPort,
      logLevel,
      // `mesozoo/testing` reserves a range for each agent.
      taskPorts: process.env.MESOZOO_TASK_PORTS?.split(','),
      coords: data.readCoords().present,
      joinedAs: plan.joinedAs,
      prefersFirstMaster: true,
      env: {
        MESOZOO_HOST_CERT: getTlsPaths(data).cert,
        MESOZOO_SUPERVISED_HOST: plan.joinedAs ?? FIRST_HOST,
        ...env,
        ...buildChildEnv(plan.options),
      },
      inspection: context.inspection,
      // An upgrade restarts the next child only when the last one has written this file.
      prepareStart: plan.handover && ((name) => prepareStartedFile(data, name)),
      getExtraArguments: (kind, port) => host.getExtraArguments(kind, port),
    },
    {
      onExit: context.onChildExit,
      onChange: (children) => recorder.record(children, open.cluster, zooCfg?.path),
      onSessionAbandoned: (session) => open.connection?.closeSession(session),
    },
  );
}

/** Starts the children, or adopts those of a handover. Rejects with PORT_TAKEN and MISSING_PROGRAM. */
export async function startChildren(
  context: StartContext,
  cluster: Cluster,
  role: PreparedRole,
): Promise<void> {
  const { plan, data, host } = context;
  await host.prepare(cluster, role);
  // In a handover, this host's own coords have these ports.
  if (plan.handover === undefined)
    await assertClientPortsFree(cluster.memberPorts, cluster.memberHosts);
  context.onPrepared();
  context.open.cluster = cluster;
  cluster.start(plan.handover && findChildren(data));
}
