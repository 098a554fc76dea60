/**
 * Resolves requested paths to sandboxes. Both the real path and the path that Mesos would use are
 * accepted.
 */

import type { HttpResponse } from '#actors/ports/actor.ts';
import type { FileAccessError, SandboxFiles, SandboxPath } from '#actors/ports/sandbox-files.ts';
import { textResponse } from '#actors/shared/http/responses.ts';
import { deriveContainerId } from '#actors/shared/scheduler/container-status.ts';
import { limits } from '#protocol/core/limits.ts';
import type { AttemptRecord } from '../../attempts/attempt-history.ts';
import { getTaskAccount } from '../../model/task.ts';
import type { AgentContext } from '../context/context.ts';
import { type ExecutorView, groupByExecutor } from './executors.ts';

/** Returns the real path if the executor has a sandbox, and otherwise the Mesos path. */
export function getDirectory(context: AgentContext, executor: ExecutorView): string {
  const { own } = executor;
  return (
    (own && context.ports.files?.sandboxes.getDirectory(own.attemptId)) ??
    getMesosPaths(context, executor)[0]!
  );
}

/** Maps each sandbox path to its attempt. */
export function sandboxPaths(context: AgentContext): ReadonlyMap<string, AttemptRecord> {
  const paths = new Map<string, AttemptRecord>();
  const files = context.ports.files?.sandboxes;
  if (files === undefined) return paths;
  for (const executor of groupByExecutor(context.history.all())) {
    // `own` is the attempt of a command task or a custom executor. A default executor has no
    // process here, and each of its tasks has a sandbox, which Mesos shows below the executor's.
    const { own, tasks } = executor;
    for (const record of own ? [own] : tasks) {
      // The task of a custom executor runs in that executor's sandbox, and has none of its own.
      if (record.membership?.isCustom) continue;
      const places = own
        ? ['']
        : [`/tasks/${record.info.task_id.value}`, `/containers/${deriveContainerId(record).value}`];
      paths.set(files.getDirectory(record.attemptId), record);
      for (const run of getMesosPaths(context, executor))
        for (const place of places) paths.set(run + place, record);
    }
  }
  return paths;
}

/** Returns undefined after replying 404 for a path outside all sandboxes. */
export function locate(
  context: AgentContext,
  requested: string,
  reply: (answer: HttpResponse) => void,
): { readonly files: SandboxFiles; readonly where: SandboxPath } | undefined {
  const isPath = requested.length <= limits.pathBytes && !requested.includes('\0');
  const names = isPath ? requested.split('/').filter((name) => name !== '' && name !== '.') : [];
  const paths = sandboxPaths(context);
  let root = '';
  for (const [index, name] of names.entries()) {
    root += `/${name}`;
    const record = paths.get(root);
    if (record === undefined) continue;
    const { attemptId } = record;
    context.sandboxes.markRead(attemptId);
    const where = {
      attemptId,
      user: getTaskAccount(record),
      path: names.slice(index + 1).join('/'),
    };
    return { files: context.ports.files!.sandboxes, where };
  }
  reply(fileErrorResponse({ refused: 'missing' }, requested));
  return undefined;
}

export function fileErrorResponse(
  { refused }: FileAccessError,
  path: string,
  verb = 'read',
): HttpResponse {
  const answers = {
    missing: [404, ''],
    outside: [400, `'${path}' is inaccessible.\n`],
    denied: [403, `The account of the task may not read '${path}'.\n`],
    directory: [400, `Cannot ${verb} a directory.\n`],
    special: [400, `Cannot ${verb} a special file.\n`],
    crowded: [
      400,
      `Cannot list more than ${limits.directoryEntriesListed} files: request them by name.\n`,
    ],
    busy: [503, 'The sandbox cannot be read now: try again.\n'],
  } as const;
  const [status, text] = answers[refused];
  return textResponse(status, text);
}

/** Joins the requested directory and the name of an entry. */
export function joinPath(directory: string, name: string): string {
  return directory.endsWith('/') ? directory + name : `${directory}/${name}`;
}

function getMesosPaths(
  { options, registration }: AgentContext,
  { framework, info, containerId }: ExecutorView,
): string[] {
  const agent = `${options.dataDirectory ?? ''}/slaves/${registration.agentId}`;
  const runs = `/frameworks/${framework.id.value}/executors/${info.executor_id.value}/runs`;
  return [`${agent}${runs}/${containerId.value}`, `${agent}${runs}/latest`, `${runs}/latest`];
}
