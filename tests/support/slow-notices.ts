/** Removes the lines that a command prints while it waits for a slow reply, as on a busy host. */
export function removeSlowNotices(output: string): string {
  return output.replace(/^(.*still trying|Packing mesozoo and Node .*)$\n?/gm, '');
}
