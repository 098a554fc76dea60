/** The paths under which sandboxes are asked for: where they really lie, and where Mesos would have them. */
import { limits } from '../../../protocol/core/limits.ts';
import type { HttpAnswer } from '../../ports/actor.ts';
import type { FileRefusal, SandboxFiles, SandboxPath } from '../../ports/sandbox-files.ts';
import { textAnswer } from '../../shared/http/answers.ts';
import { containerIdOf } from '../../shared/scheduler/container-status.ts';
import type { AttemptRecord } from '../attempts/chronicle.ts';
import type { AgentContext } from './contract.ts';
import { executorsOf, type ShownExecutor } from './views/executors.ts';

/** The real one, where it has a sandbox. */
export function directoryOf(context: AgentContext, executor: ShownExecutor): string {
  const { own } = executor;
  return (
    (own && context.ports.files?.sandboxes.directoryOf(own.attemptId)) ??
    mesosPathsOf(context, executor)[0]!
  );
}

/** Whose sandbox each path is. */
export function sandboxPaths(context: AgentContext): ReadonlyMap<string, AttemptRecord> {
  const paths = new Map<string, AttemptRecord>();
  const files = context.ports.files?.sandboxes;
  if (files === undefined) return paths;
  for (const executor of executorsOf(context.chronicle.all())) {
    const { own, tasks } = executor;
    for (const record of own ? [own] : tasks) {
      if (record.membership?.isCustom) continue;
      const places = own
        ? ['']
        : [`/tasks/${record.info.task_id.value}`, `/containers/${containerIdOf(record).value}`];
      paths.set(files.directoryOf(record.attemptId), record);
      for (const run of mesosPathsOf(context, executor))
        for (const place of places) paths.set(run + place, record);
    }
  }
  return paths;
}

/** Undefined where it has answered that the path is in no sandbox. */
export function locate(
  context: AgentContext,
  asked: string,
  reply: (answer: HttpAnswer) => void,
): { readonly files: SandboxFiles; readonly where: SandboxPath } | undefined {
  const isPath = asked.length <= limits.pathBytes && !asked.includes('\0');
  const names = isPath ? asked.split('/').filter((name) => name !== '' && name !== '.') : [];
  const paths = sandboxPaths(context);
  let root = '';
  for (const [index, name] of names.entries()) {
    root += `/${name}`;
    const record = paths.get(root);
    if (record === undefined) continue;
    const { attemptId, info } = record;
    context.sandboxes.wanted(attemptId);
    const where = { attemptId, user: info.command!.user, path: names.slice(index + 1).join('/') };
    return { files: context.ports.files!.sandboxes, where };
  }
  reply(refusalAnswer({ refused: 'missing' }, asked));
  return undefined;
}

export function refusalAnswer({ refused }: FileRefusal, path: string, verb = 'read'): HttpAnswer {
  const answers = {
    missing: [404, ''],
    outside: [400, `'${path}' is inaccessible.\n`],
    denied: [403, `The account of the task may not read '${path}'.\n`],
    directory: [400, `Cannot ${verb} a directory.\n`],
    special: [400, `Cannot ${verb} what is no regular file.\n`],
    crowded: [
      400,
      `Cannot list more than ${limits.directoryEntriesListed} files: ask for them by name.\n`,
    ],
    busy: [503, 'The sandbox cannot be read now: try again.\n'],
  } as const;
  const [status, text] = answers[refused];
  return textAnswer(status, text);
}

/** Of an entry in the directory that was asked for. */
export function pathIn(directory: string, name: string): string {
  return directory.endsWith('/') ? directory + name : `${directory}/${name}`;
}

function mesosPathsOf(
  { options, registration }: AgentContext,
  { framework, info, containerId }: ShownExecutor,
): string[] {
  const agent = `${options.dataDirectory ?? ''}/slaves/${registration.agentId}`;
  const runs = `/frameworks/${framework.id.value}/executors/${info.executor_id.value}/runs`;
  return [`${agent}${runs}/${containerId.value}`, `${agent}${runs}/latest`, `${runs}/latest`];
}
