/** Waits for the outcome of a change to a service. Progress goes to stderr, and the result to stdout. */

import { MesozooError } from '#protocol/core/errors.ts';
import type {
  DeploymentView,
  ServiceChangeReply,
  ServiceStatus,
} from '#protocol/services/service-views.ts';
import type { Context } from '../core/context.ts';
import { exitCodes } from '../core/exit-codes.ts';
import { printResult } from '../core/print-result.ts';
import { decodeLines } from '../format/line-splitter.ts';
import { keepControls } from '../format/sanitize.ts';
import { type Stream, streamMarks } from '../tasks/stream-options.ts';
import type { NoteSummary } from './file/notes.ts';
import {
  formatChange,
  formatFailure,
  formatMessage,
  formatReadiness,
  formatState,
} from './format.ts';
import { readLines } from './logs.ts';
import { ProgressReporter } from './progress.ts';
import { pollStatus, runUntilInterrupt } from './requests.ts';

export interface FollowOptions {
  readonly detach?: boolean;
}

export interface DeploymentResult {
  readonly name: string;
  /** In its final state. */
  readonly deployment: DeploymentView;
  /** The last lines of the instance in `deployment.failure`. */
  readonly output?: Readonly<Record<Stream, string>>;
}

const FAILURE_LINES = 20;

/** Follows the deployment of a reply, and returns the exit code. */
export async function followChange(
  context: Context,
  reply: ServiceChangeReply,
  { detach }: FollowOptions,
  repeatedNotes?: NoteSummary,
): Promise<number> {
  const { name, deployment, warning } = reply;
  const { number, version } = deployment;
  const hint = `see: mesozoo service status ${name}`;
  if (warning)
    context.report(`${name}: warning: the deployment waits, since ${formatMessage(warning)}`);
  const isRunning = deployment.endedAtMs === undefined;
  if (detach && (isRunning || reply.imageCheck?.state === 'pending')) {
    const work = isRunning
      ? `deployment ${number} of version ${version}`
      : 'the check of its image';
    new ProgressReporter(context).reportNotes(reply, repeatedNotes);
    return printResult(context, reply, `${name}: ${work} is in progress; ${hint}\n`);
  }
  return runUntilInterrupt(context, `the deployment continues; ${hint}`, async (signal) => {
    const checked = await awaitImageCheck(context, reply, signal);
    // We have waited for the check of the image, and it has failed.
    if (checked !== reply && checked.imageCheck?.message) {
      context.report(
        `mesozoo: ${name} keeps its image: ${formatMessage(checked.imageCheck.message)}`,
      );
      if (context.json) context.printJson(checked);
      return exitCodes.failed;
    }
    const { number, state } = checked.deployment;
    const isUnchanged = !checked.changed && state === 'succeeded';
    const result = await followDeployment(
      context,
      { name, number, isUnchanged },
      signal,
      repeatedNotes,
    );
    if (context.json) context.printJson({ ...checked, ...result });
    return toExitCode([result]);
  });
}

/**
 * After an apply, the cluster looks up which image the service's tag names now. This waits for that
 * check. If the tag has moved and that has started a deployment, the result has that one.
 */
async function awaitImageCheck(
  context: Context,
  reply: ServiceChangeReply,
  signal: AbortSignal,
): Promise<ServiceChangeReply> {
  if (reply.imageCheck?.state !== 'pending') return reply;
  const { name, deployment: own } = reply;
  let reported: string | undefined;
  for await (const { imageCheck, waitingFor, deployment } of pollStatus(
    context,
    { name },
    signal,
  )) {
    if (imageCheck?.state !== 'pending') {
      // If the apply itself has started a deployment, that is the one to follow. Otherwise a new
      // deployment number comes from the check, and the service has changed after all.
      const hasOwn = reply.changed && own.cause === 'apply';
      if (hasOwn || deployment.number === own.number) return { ...reply, imageCheck };
      return { ...reply, imageCheck, deployment, changed: true };
    }
    if (waitingFor && waitingFor !== reported)
      context.report(`${name}: ${formatMessage(waitingFor)}`);
    reported = waitingFor;
  }
  // The polling ends only if the service has been removed, which `followDeployment` then reports.
  return reply;
}

export function toExitCode(results: readonly DeploymentResult[]): number {
  const hasSucceeded = results.every(({ deployment }) => deployment.state === 'succeeded');
  return hasSucceeded ? exitCodes.ok : exitCodes.failed;
}

/** Resolves when the deployment has ended. Throws NO_SERVICE if the service is removed first. */
export async function followDeployment(
  context: Context,
  { name, number, isUnchanged }: { name: string; number: number; isUnchanged?: boolean },
  signal: AbortSignal,
  repeatedNotes?: NoteSummary,
): Promise<DeploymentResult> {
  const progress = new ProgressReporter(context);
  let needsHeading = !isUnchanged;
  for await (const status of pollStatus(context, { name, deployment: number }, signal)) {
    const { deployment } = status;
    if (needsHeading) {
      context.report(`${name}: deployment ${number} of version ${deployment.version}`);
      for (const change of deployment.changes) context.report(`  ${formatChange(change)}`);
    }
    needsHeading = false;
    progress.reportNotes(status, repeatedNotes);
    progress.update(status);
    if (deployment.endedAtMs === undefined) continue;
    if (deployment.state !== 'succeeded')
      return { name, deployment, output: await reportFailure(context, status) };
    const outcome = `version ${deployment.version} is ${isUnchanged ? 'unchanged' : 'deployed'}`;
    if (!context.json) context.print(`${name}: ${outcome}; ${formatReadiness(status)}\n`);
    return { name, deployment };
  }
  throw new MesozooError(
    'NO_SERVICE',
    `the service ${name} was removed during deployment ${number}`,
  );
}

async function reportFailure(
  context: Context,
  status: ServiceStatus,
): Promise<DeploymentResult['output']> {
  const { name, deployment } = status;
  const { number, state, failure, message = formatState(state) } = deployment;
  const lines = [
    `mesozoo: deployment ${number} of ${name} did not succeed: ${formatMessage(message)}`,
  ];
  if (failure) lines.push(formatFailure(failure));
  let output: Record<Stream, string> | undefined;
  if (failure?.taskId !== undefined)
    await readLines(context, failure.taskId, { tail: FAILURE_LINES }, (stream, read) => {
      output ??= { stdout: '', stderr: '' };
      output[stream] += read.toString();
      for (const line of decodeLines(read))
        lines.push(`  ${streamMarks[stream]} ${keepControls(line)}`);
    });
  if (state === 'rolledBack')
    lines.push(
      `${name} was rolled back to version ${status.stableVersion}; ${formatReadiness(status)}`,
    );
  if (state === 'failed' && (status.state === 'stopping' || status.state === 'stopped'))
    lines.push(`${name} is ${status.state}; apply a correction to start it again`);
  else if (state === 'failed' && failure?.isBeforeDeploy && status.instances.length === 0)
    lines.push(`${name} starts no instance until beforeDeploy has succeeded; apply the file again`);
  else if (state === 'failed' && failure?.isImage && status.instances.length === 0)
    lines.push(`${name} starts no instance without its image; apply the file again`);
  else if (state === 'failed' && status.state === 'failed')
    lines.push(`${name} is not restarted; apply a correction, or the same file to try again`);
  else if (state === 'failed') {
    // `stableVersion` is the last version that was deployed successfully. A service whose first
    // deployment has failed has none.
    const mayRollBack = (status.stableVersion ?? deployment.version) !== deployment.version;
    const remedy = `mesozoo service ${mayRollBack ? 'rollback' : 'stop'} ${name}`;
    lines.push(
      `${name} keeps running with ${formatReadiness(status)}; apply a correction, or run: ${remedy}`,
    );
  }
  context.report(lines.join('\n'));
  return output;
}

/** Waits until the service has left `state`, and returns the exit code. */
export async function followShutdown(
  context: Context,
  name: string,
  state: 'stopping' | 'removing',
  { detach }: FollowOptions,
): Promise<number> {
  const goal = state === 'stopping' ? 'stopped' : 'removed';
  const notice = `${name} is being ${goal}; see: mesozoo service status ${name}`;
  if (detach) return printResult(context, { name, state }, `${notice}\n`);
  return runUntilInterrupt(context, notice, async (signal) => {
    const progress = new ProgressReporter(context);
    for await (const status of pollStatus(context, { name }, signal)) {
      progress.update(status);
      if (status.state === 'stopping' || status.state === 'removing') continue;
      // A removal cannot be undone, so a service in any other state is a new one of the same name.
      if (status.state === 'stopped' || state === 'removing') break;
      context.report(
        `mesozoo: ${formatMessage(status.deployment.author)} has started ${name} again`,
      );
      if (context.json) context.printJson({ name, state: status.state });
      return exitCodes.failed;
    }
    if (state === 'removing') await progress.reportRemoved(name);
    return printResult(context, { name, state: goal }, `${name} is ${goal}\n`);
  });
}
