/** Waiting in tests of commands that run in the background. */

/** Gives pending promises and timers a chance to run. */
export const settle = () => new Promise((resolve) => setTimeout(resolve, 5));

export async function untilTrue(condition: () => boolean): Promise<void> {
  while (!condition()) await settle();
}
