/** What masters and agents share about revocable attempts (docs/design/scheduling.md#lending). */

/** The attribute of an agent that can enforce idle priority: `yes` or `no`. */
export const REVOCABLE_ATTRIBUTE = 'revocable';
/** Unless this attribute is `yes`, the agent rejects a revocable launch with an image. */
export const REVOCABLE_IMAGES_ATTRIBUTE = 'revocable.images';

/**
 * Why an agent ended a revocable attempt. `evicted`: an ordinary attempt needed its resources.
 * `outOfMemory`: the kernel killed it within its own limit, which may happen at each attempt.
 */
export const revocations = ['evicted', 'starved', 'outOfMemory'] as const;
export type Revocation = (typeof revocations)[number];
