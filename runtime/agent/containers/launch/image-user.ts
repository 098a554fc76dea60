/** Decides whether a service's container runs as its image's user, and what that needs (decision 128). */
import { chmodSync, existsSync, mkdirSync, statSync } from 'node:fs';
import { dirname, isAbsolute } from 'node:path';
import type { ImageSpec } from '#actors/ports/containers.ts';
import type { LaunchSpec } from '#actors/ports/processes.ts';
import { MesozooError } from '#protocol/core/errors.ts';
import { quoteShellWord } from '#protocol/core/shell-quote.ts';
import { closeDirectory } from '#runtime/storage/traversable.ts';
import type { LaunchContext } from './prepared.ts';

/** `confined` is the image's user for an account that has no access to the engine. */
export type UserMode = 'account' | 'image' | 'confined';

/** Throws LAUNCH_FAILED if a confined container would reach the host. */
export function chooseUserMode(
  { declared, network, attachment, prelude }: ImageSpec,
  { user, mounts, work }: LaunchContext,
): UserMode {
  if (declared === undefined || declared.user === 'account') return 'account';
  if (user === undefined) return 'image';
  if (declared.user === 'auto') return 'account';
  const hasHostPath = mounts.some((one) => isAbsolute(one.source) && !one.isAgentManaged);
  // A download has given the directory to the account, which may keep it open.
  const isSandboxShared = existsSync(work) && statSync(work).uid !== process.getuid!();
  const hasOwnNetwork = attachment !== undefined || network === 'bridge' || network === 'none';
  if (hasOwnNetwork && !hasHostPath && prelude.length === 0 && !isSandboxShared) return 'confined';
  throw new MesozooError(
    'LAUNCH_FAILED',
    "as the image's user, this account's container can have no host path, host network, download or output file: remove them",
  );
}

/**
 * Opens the sandbox to every user of the container, and closes it to the accounts of the host.
 * Returns the context of a launch in which the task's account takes no part.
 */
export function shareSandbox(spec: LaunchSpec, context: LaunchContext): LaunchContext {
  const { work, prelude } = context;
  const hasFiles = spec.files !== undefined || existsSync(work);
  closeDirectory(dirname(work));
  mkdirSync(work, { recursive: true });
  chmodSync(work, 0o1777);
  const lines = hasFiles ? [`command -p chmod -R a+rX -- ${quoteShellWord(work)} || exit 1`] : [];
  return { ...context, user: undefined, prelude: [...prelude, ...lines] };
}
