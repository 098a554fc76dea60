/** As whom a service's image runs (decision 128). */
import { z } from 'zod';

export const runAs = z
  .enum(['image', 'account'])
  .optional()
  .describe(
    "Whether an image runs as its own USER or as the task's account. Default: as it does now; for a new service `image`, if the account may",
  );

/**
 * What the master has decided. With `auto`, only root and the agent's account get the image's user.
 * With `image`, another account gets it too, by an operator's permission.
 */
export type ContainerUser = 'auto' | 'image' | 'account';
