/**
 * Decides whether a service's container runs as its image's user, and what that needs
 * (docs/design/services.md#an-image-runs-as-it-declares).
 */
import { chmodSync, existsSync, mkdirSync } from 'node:fs';
import { dirname } from 'node:path';
import type { ImageSpec } from '#actors/ports/containers.ts';
import type { LaunchSpec } from '#actors/ports/processes.ts';
import { quoteShellWord } from '#protocol/core/shell-quote.ts';
import { closeDirectory } from '#runtime/storage/traversable.ts';
import type { LaunchContext } from '../launch/prepared.ts';

export type UserMode = 'account' | 'image';

export function chooseUserMode({ declared }: ImageSpec, { user }: LaunchContext): UserMode {
  if (declared?.user === 'auto') return user === undefined ? 'image' : 'account';
  return declared?.user ?? 'account';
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
  // The copy of a source is the task's own, which it may change.
  const access = spec.source === undefined ? 'a+rX' : 'a+rwX';
  const lines = hasFiles
    ? [`command -p chmod -R ${access} -- ${quoteShellWord(work)} || exit 1`]
    : [];
  return { ...context, user: undefined, prelude: [...prelude, ...lines] };
}
