/**
 * What a task needs of a host before its command can start
 * (docs/design/scheduling.md#prerequisites-of-a-launch).
 */

import type { LaunchHost } from '#actors/client/system/launch-host.ts';
import type { Prerequisite } from '#protocol/agents/prerequisites.ts';
import { encodeAccount, parseRequestedAccount } from '#protocol/auth/accounts.ts';
import { LOCAL_USER } from '#protocol/auth/owners.ts';
import type { AgentId } from '#protocol/core/ids.ts';
import { isWithin, listMounts } from '#protocol/services/spec/mounts.ts';
import { getHostDirectory } from '#protocol/sources/fields.ts';
import { getSubmittedTask, type Task } from '../model/task.ts';

export function listPrerequisites(host: LaunchHost, task: Task): Prerequisite[] {
  const { directoryAgents, payload, owner } = getSubmittedTask(task);
  const submission = { request: task.request, owner, payload };
  return listRequestPrerequisites(host, submission, directoryAgents !== undefined);
}

/** `hasMarker` says that the working directory is the submitter's own, and not merely a path. */
export function listRequestPrerequisites(
  host: LaunchHost,
  { request, owner, payload }: Pick<Task, 'request' | 'owner' | 'payload'>,
  hasMarker: boolean,
): Prerequisite[] {
  const cwd = getHostDirectory(request);
  const { user, image, sandbox, volumes, output, container } = request;
  const own = host.getAccount(owner);
  // A probe must not act as an account that the owner may not use.
  const account = owner === LOCAL_USER ? parseRequestedAccount(user, owner, own) : (own ?? user);
  const encoded = encodeAccount(account);
  const all: Prerequisite[] = [];
  if (account !== undefined) all.push({ kind: 'account', ...encoded, isWritten: account !== own });
  // A container's directory may exist only inside one of its mounts. The host's path of that name
  // must then not be probed: below an automounter, it would look like a mount that fails.
  const kind = !hasMarker && (sandbox || image !== undefined) ? 'fileSystem' : 'directory';
  if (cwd !== undefined && (kind === 'directory' || !isInOwnMount(request, cwd)))
    all.push({ kind, ...encoded, path: cwd, isWritten: !hasMarker });
  const others = [output?.stdout, output?.stderr]
    .map((pattern) => getFixedDirectory(pattern, cwd))
    .concat(container?.mounts?.map(({ source }) => source) ?? []);
  for (const path of new Set(others))
    if (path?.startsWith('/') && path !== cwd) all.push({ kind: 'fileSystem', ...encoded, path });
  // Any other task enters its sandbox before its account changes.
  const usesSandboxPath =
    sandbox || request.source || volumes?.length || (cwd && payload?.files.length);
  if (image !== undefined) all.push({ kind: 'engine' });
  else if (account !== undefined && usesSandboxPath) all.push({ kind: 'sandbox', ...encoded });
  return all;
}

function isInOwnMount(request: Task['request'], cwd: string): boolean {
  return (
    listMounts(request).some(({ source, target }) => source !== target && isWithin(cwd, target)) ||
    (request.volumes ?? []).some(({ name, path = name }) => isWithin(cwd, path))
  );
}

/** Returns the directory of a file name, up to its first placeholder. */
function getFixedDirectory(pattern = '', cwd: string | undefined): string | undefined {
  const directory = /^([^%]+)\//.exec(pattern)?.[1];
  return directory && cwd && !directory.startsWith('/') ? `${cwd}/${directory}` : directory;
}

/** Makes a new leader probe the agents that have rejected a waiting task, before it tries them. */
export function recallRejections(host: LaunchHost, task: Task): void {
  const { reason, chart, attempt, earlier } = task;
  if (reason !== 'REASON_INSUFFICIENT_RESOURCES' || chart.isFinal || attempt === undefined) return;
  for (const one of [...(earlier?.attempts ?? []), attempt])
    for (const { agentId, startedAtMs } of one.ranks ?? [one])
      if (startedAtMs === undefined)
        host.obstacles.suspect(listPrerequisites(host, task), agentId as AgentId);
}

/** Whether only rank 0 runs the user's command, while the others wait for its steps. */
export function hasStepServers({ request: { gang, labels } }: Task): boolean {
  return gang !== undefined && (gang.mpi === true || labels?.['slurm.kind'] !== undefined);
}
