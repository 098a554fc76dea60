/**
 * Makes a service's container run as its image declares, where a batch task's would not
 * (docs/design/services.md#an-image-runs-as-it-declares).
 */
import { keepsContainer } from '#protocol/services/spec/kept-container.ts';
import { isWithin } from '#protocol/services/spec/mounts.ts';
import type { LaunchSpec } from '../../ports/processes.ts';
import type { TaskPayload } from '../../shared/auth/seal.ts';
import { getInstance } from '../model/attempt.ts';
import type { AssignedTask } from '../model/task.ts';

/** A plain task gets these from its agent, whatever it has inherited. */
const HOST_VARIABLES = ['HOSTNAME', 'TMPDIR'];

/** Returns the spec of any other task unchanged. */
export function withDeclaredImage(
  spec: LaunchSpec,
  task: AssignedTask,
  payload: TaskPayload | undefined,
): LaunchSpec {
  const { info, owner, volumes = [] } = task;
  const { container, files = [] } = spec;
  if (container?.kind !== 'image' || payload?.containerUser === undefined) return spec;
  const { shell, value, uris = [], environment } = info.command!;
  const isShellCommand = Boolean(shell && value);
  const isOwnCommand = Boolean(value || container.entrypoint);
  const hasUnmountedFile = files.some(
    ({ path }) => !container.mounts.some(({ source }) => isWithin(path, source)),
  );
  const usesSandbox = uris.length > 0 || volumes.some(({ path }) => !path.startsWith('/'));
  const { HOSTNAME, ...env }: Record<string, string> = spec.env;
  for (const name of HOST_VARIABLES) {
    const written =
      environment?.variables.findLast((one) => one.name === name)?.value ?? payload.variables[name];
    if (written !== undefined) env[name] = written;
  }
  const instance = keepsContainer(container) ? getInstance({ task }) : undefined;
  const declared = {
    user: payload.containerUser,
    hasInit: isShellCommand,
    defaultsToRoot: !isShellCommand && !(isOwnCommand && usesSandbox),
    keptFor: instance && { ...instance, owner },
  };
  const startsInSandbox = isOwnCommand && hasUnmountedFile;
  return { ...spec, env, container: { ...container, declared, startsInSandbox } };
}
