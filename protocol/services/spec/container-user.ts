/** As whom a service's image runs (docs/design/services.md#an-image-runs-as-it-declares). */
import { z } from 'zod';

export const runAs = z
  .enum(['image', 'account'])
  .optional()
  .describe(
    "Whether an image runs as its own USER or as the task's account. Default: as it does now; for a new service `image`, unless `user` names another account",
  );

/**
 * What the master has decided. With `auto`, only root and the agent's account get the image's user.
 * With `image`, another account gets it too.
 */
export type ContainerUser = 'auto' | 'image' | 'account';
