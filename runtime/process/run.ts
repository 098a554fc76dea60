/**
 * Runs one actor as an operating system process. A signal shuts it down gracefully. A crash logs a
 * final line and exits with a code that identifies the cause.
 */

import { randomUUID } from 'node:crypto';
import { hostname } from 'node:os';
import { Host, type HostedPorts } from '#actors/core/host.ts';
import type { Actor, Transport } from '#actors/ports/actor.ts';
import { IdentityGuard } from '#actors/shared/identity-guard.ts';
import { formatLocation } from '#protocol/cluster/duplicates.ts';
import { formatServerName } from '#protocol/cluster/server-names.ts';
import { MesozooError } from '#protocol/core/errors.ts';
import { checkPayloadLimit } from '#protocol/nats/payload-sizes.ts';
import { raiseAddressTimeout } from '../basics/address-timeout.ts';
import { systemClock } from '../basics/clock.ts';
import { raisePriority } from '../basics/cpu-priority.ts';
import { createLogger, type ProcessLogger } from '../basics/log.ts';
import { serveLogLevel } from '../basics/log-level.ts';
import { ProcessInspection } from '../inspection/process-inspection.ts';
import { type ProcessConfig, type ProcessKind, readConfig } from './config.ts';
import { EventFile } from './event-file.ts';
import { EXIT_INTERNAL, toExitCode } from './exit-codes.ts';
import { startIdleGc } from './idle-gc.ts';
import { createWhenReady, startReadyFile } from './ready-file.ts';
import { getSystemStats } from './system-stats.ts';
import { disableFastApiCalls } from './v8-flags.ts';
import { version } from './version.ts';

/**
 * After a burst that takes this much cpu time, a coord's idle GC keeps the compiled code, because
 * discarding it would slow down the next burst.
 */
const BUSY_COORD_CPU_MS = 3000;

export interface PreparedProcess<P extends HostedPorts> {
  readonly ports: P;
  /** Where a coord or master claims its identity. The transport must drop other clusters' messages. */
  readonly claim?: { readonly subject: string; readonly transport: Transport };
  /** What a coord or master needs to keep its events. It serves them on the transport of `claim`. */
  readonly events?: {
    readonly kind: 'coord' | 'master';
    readonly directory: string | undefined;
    getState?(): string | undefined;
  };
  create(ports: P): Actor;
  /** Reports readiness for health checks. */
  isReady(): boolean;
  /** Resolves with a reason to shut down, in addition to the usual signals. */
  waitForStop?(): Promise<string>;
  /** Releases the ports after the actor has stopped. */
  close(): Promise<void>;
}

export interface ProcessOptions<Kind extends ProcessKind, P extends HostedPorts> {
  readonly kind: Kind;
  /** The display name, for example `coord-1`. */
  name(config: ProcessConfig<Kind>): string;
  prepare(config: ProcessConfig<Kind>, log: ProcessLogger): Promise<PreparedProcess<P>>;
}

export async function runProcess<Kind extends ProcessKind, P extends HostedPorts>(
  options: ProcessOptions<Kind, P>,
): Promise<void> {
  disableFastApiCalls();
  raiseAddressTimeout();
  let config: ProcessConfig<Kind>;
  try {
    config = readConfig(options.kind, process.argv.slice(2), process.env);
    raisePriority();
  } catch (error) {
    return crash(createLogger({ level: 'info', fields: { actor: options.kind } }), error);
  }
  const log = createLogger({
    level: config.logLevel,
    file: config.logFile,
    fields: { actor: options.name(config) },
  });
  process.on('uncaughtException', (error) => crash(log, error));
  process.on('unhandledRejection', (error) => crash(log, error));
  const signalled = waitForSignal();
  try {
    const prepared = await Promise.race([options.prepare(config, log), signalled]);
    // A signal has arrived during the preparation, which may wait for NATS without limit. No actor
    // runs yet, so there is nothing to shut down.
    if (typeof prepared === 'string') return process.exit(0);
    requirePayloadLimit(prepared.ports.transport, log);
    await claimIdentity(prepared, { cluster: config.cluster, name: options.name(config) }, log);
    const inspection = new ProcessInspection({
      transport: prepared.ports.transport,
      clock: systemClock,
      log,
      defer: setImmediate,
      cluster: config.cluster,
      process: options.name(config),
    });
    const logging = serveLogLevel({
      transport: prepared.ports.transport,
      clock: systemClock,
      log,
      cluster: config.cluster,
      kind: options.kind,
      process: options.name(config),
    });
    const events = openEvents(prepared, { ...config, name: options.name(config) }, log);
    const host = new Host(
      { ...prepared.ports, inspection, events, ownProcess: { ...logging, system: getSystemStats } },
      {
        name: options.name(config),
        defer: setImmediate,
        crash: (error) => crash(log, error),
      },
    );
    host.start((ports) => prepared.create(ports));
    log.info('started', { version });
    startIdleGc(options.kind === 'coord' ? BUSY_COORD_CPU_MS : undefined);
    const { readyFile, startedFile } = config;
    if (startedFile !== undefined) createWhenReady(startedFile, () => prepared.isReady());
    const stopReadyFile =
      readyFile === undefined
        ? undefined
        : await startReadyFile(
            readyFile,
            () => prepared.isReady(),
            (error) => log.warn('cannot update the ready file', { file: readyFile, error }),
          );
    const signal = await Promise.race([signalled, prepared.waitForStop?.() ?? signalled]);
    log.info('stopping', { signal });
    events?.onStopping();
    await stopReadyFile?.();
    await new Promise<void>((resolve) => host.stop(resolve));
    inspection.end();
    await events?.flush();
    await prepared.close();
    log.info('stopped');
    process.exit(0);
  } catch (error) {
    crash(log, error);
  }
}

/**
 * Exits, now or later, if another process has this one's identity. That happens when a disk is
 * copied: two coords would then vote as one member (docs/design/hosts.md#copies).
 */
async function claimIdentity(
  { claim, isReady }: Pick<PreparedProcess<HostedPorts>, 'claim' | 'isReady'>,
  names: { readonly cluster: string; readonly name: string },
  log: ProcessLogger,
): Promise<void> {
  if (claim === undefined) return;
  const guard = new IdentityGuard({
    ...claim,
    ...names,
    clock: systemClock,
    runId: randomUUID(),
    location: formatLocation({ hostname: hostname() }),
    isReady,
    // The connection first writes the report for the leading master.
    onRefused: (error) => setImmediate(() => crash(log, error)),
  });
  await new Promise<void>((resolve) => guard.start(resolve));
}

function openEvents(
  { claim, events }: Pick<PreparedProcess<HostedPorts>, 'claim' | 'events'>,
  names: { cluster: string; name: string; supervisedHost?: string | undefined },
  log: ProcessLogger,
): EventFile | undefined {
  if (claim === undefined || events === undefined) return undefined;
  const { kind, directory, getState } = events;
  const server = formatServerName(names.name, names.supervisedHost);
  const file = new EventFile({ directory, server, clock: systemClock, log });
  file.record({ kind: 'started' });
  file.watchConnection(claim.transport);
  const describe = () => ({ kind, process: names.name, state: getState?.() });
  file.serve(claim.transport, names.cluster, describe);
  return file;
}

const ACCOUNT_LIMIT_DELAY_MS = 1000;

/** Exits if the current NATS server, or a later one, has too low a limit. A restart tries again. */
function requirePayloadLimit(transport: Transport, log: ProcessLogger): void {
  const check = () => {
    const refusal = checkPayloadLimit(transport.maxPayloadBytes);
    if (refusal !== undefined) crash(log, refusal);
  };
  check();
  transport.onConnection(() => {
    check();
    // The limit of an account or user is announced just after the reconnect.
    setTimeout(check, ACCOUNT_LIMIT_DELAY_MS).unref();
  });
}

/**
 * Resolves on the first signal, which starts a graceful shutdown. A second signal exits
 * immediately.
 */
function waitForSignal(): Promise<NodeJS.Signals> {
  return new Promise((resolve) => {
    const seen = new Set<string>();
    for (const signal of ['SIGTERM', 'SIGINT', 'SIGHUP'] as const)
      process.on(signal, () => {
        // systemd ends a login session with SIGTERM and SIGHUP together.
        const kind = signal === 'SIGHUP' ? 'hangup' : 'stop';
        if (seen.has(kind)) process.exit(EXIT_INTERNAL);
        seen.add(kind);
        resolve(signal);
      });
  });
}

function crash(log: ProcessLogger, error: unknown): never {
  const exitCode = toExitCode(error);
  try {
    log.fatal('crashed', {
      code: error instanceof MesozooError ? error.code : 'INTERNAL',
      reason: error instanceof Error ? error.message : String(error),
      exitCode,
      error,
    });
  } finally {
    // The exit code reports the cause even if the error cannot be serialized.
    process.exit(exitCode);
  }
}
