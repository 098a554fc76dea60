/** Runs an attempt as a process in its own session. Its sandbox is named after the attempt id. */

import type { AttemptId } from '#protocol/core/ids.ts';
import { limits } from '#protocol/core/limits.ts';
import type { Report } from '#protocol/tasks/task-views.ts';
import { toExecLaunchSpec } from '../../ports/exec.ts';
import {
  type LaunchSpec,
  NOT_EXECUTED,
  type ProcessEnd,
  type Processes,
  type ProcessIdentity,
} from '../../ports/processes.ts';
import type { Seal } from '../../shared/auth/seal.ts';
import { getContainerStatus, resolveAddress, withAgentMounts } from '../launch/container.ts';
import { buildInterpolatedSpec, type HostAddresses } from '../launch/interpolation.ts';
import {
  buildInputLines,
  buildRedirectionLines,
  buildVolumeLinkLines,
  type OutputWriter,
  USE_TERMINAL,
  withPrelude,
} from '../launch/prelude.ts';
import { getInstance, isBatch } from '../model/attempt.ts';
import type { ProcessBackedExecutor } from './contract.ts';

/** A sync can take seconds. A shorter task would be slowed by it, and is cheap to run again. */
const SYNC_AFTER_MS = 60_000;

export function processExecutor(
  processes: Processes,
  host: HostAddresses,
  seal: Seal,
  ownAccount = 'nobody',
  addVariables = (spec: LaunchSpec, _: AttemptId) => spec,
): ProcessBackedExecutor<ProcessIdentity> {
  return {
    instant: false,
    launch: (task, started, inputs) => {
      const { output = {}, user = ownAccount } = task.info.command!;
      const own = addVariables(buildInterpolatedSpec(task, host, seal).spec, task.attemptId);
      const spec = withAgentMounts(own, inputs, task.volumes);
      const redirectsOutput = (output.stdout ?? output.stderr) !== undefined;
      const writer = redirectsOutput ? chooseOutputWriter(spec) : 'prelude';
      const lines = buildRedirectionLines(output, user, writer);
      if (task.volumes !== undefined && spec.container === undefined)
        lines.unshift(...buildVolumeLinkLines(task.volumes));
      if (task.program !== undefined) lines.push('export MESOS_DIRECTORY="$MESOS_SANDBOX"');
      if (inputs !== undefined) lines.unshift(...buildInputLines(inputs, spec));
      if (writer === 'copierBesideTerminal') lines.unshift(USE_TERMINAL);
      const { prerequisites } = task;
      const syncAfterMs = isBatch({ task }) ? SYNC_AFTER_MS : undefined;
      const isOutputLog = getInstance({ task }) !== undefined;
      const settings = { prerequisites, syncAfterMs, redirectsOutput, isOutputLog };
      processes.launch({ ...withPrelude(spec, lines), ...settings }, started);
    },
    describe: (task) => buildInterpolatedSpec(task, host, seal).spec,
    execInTask: (task, _, exec, handlers) => {
      const filled = buildInterpolatedSpec(task, host, seal, exec);
      const spec = addVariables(filled.spec, task.attemptId);
      return processes.execInTask(toExecLaunchSpec(spec, filled.exec!), handlers);
    },
    abandon: (attemptId) => processes.abandon?.(attemptId),
    resolveAddress,
    getPid: ({ pid }) => pid,
    getContainerStatus,
    getWarning: ({ container }) => container?.warning,
    find: (attemptId) => processes.find(attemptId),
    watch: (attemptId, identity, ended) =>
      processes.watch(attemptId, identity, (end) => ended(withCause(processes, attemptId, end))),
    signal: (identity, signal, to) => processes.signal(identity, signal, to),
    terminate: (identity, signal, to) =>
      processes.terminate
        ? processes.terminate(identity, signal, to)
        : processes.signal(identity, signal ?? 'SIGTERM', to === 'command' ? to : undefined),
    trackStop: (identity) => processes.trackStop?.(identity),
    endStopTracking: (identity) => processes.endStopTracking?.(identity),
    isPeerOf: (identity, connection) => processes.isPeerOf?.(identity, connection) === true,
    setCpuWeight: (identity, cpus) => processes.setCpuWeight?.(identity, cpus),
    resize: (identity, size) => processes.resize(identity, size),
    usage: (identity) => processes.usage(identity),
    readReport: (attemptId) => {
      const file = processes.readOutput(attemptId, 'report', 0, limits.reportBytes);
      return file?.size ? toReport(file.bytes, file.size > file.bytes.length) : undefined;
    },
  };
}

function toReport(bytes: Uint8Array, isTruncated: boolean): Report {
  // With `stream`, the decoder leaves out a character that the limit has split.
  const text = new TextDecoder().decode(bytes, { stream: isTruncated });
  // Control characters would take six times the space in JSON.
  const report = text.replace(/[^\P{Cc}\t\n]/gu, ' ');
  const encoded = Buffer.from(report);
  const isAltered = !encoded.equals(bytes.subarray(0, encoded.length));
  return { report, reportTruncated: isTruncated, ...(isAltered && { reportAltered: true }) };
}

/**
 * Detects a program that could not be executed. The exit code is not enough, because any program
 * may exit with 126 or 127.
 */
function withCause(processes: Processes, sandbox: string, end: ProcessEnd): ProcessEnd {
  if (end.kind !== 'exited' || (end.exitCode !== 126 && end.exitCode !== 127)) return end;
  const prefix = processes.readOutput(sandbox, 'stderr', 0, NOT_EXECUTED.length)?.bytes;
  return new TextDecoder().decode(prefix) === NOT_EXECUTED ? { ...end, notExecuted: true } : end;
}

/** The engine's pipes or terminal stand between a container and the files already. */
function chooseOutputWriter({ container, input }: LaunchSpec): OutputWriter {
  if (container?.kind === 'image') return 'prelude';
  return typeof input === 'object' ? 'copierBesideTerminal' : 'copier';
}
