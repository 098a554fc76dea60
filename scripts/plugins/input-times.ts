/** Records the modification times by which cli/launcher/bundle-loader.cjs finds a bundle outdated. */
import { statSync } from 'node:fs';
import type { Plugin } from 'rolldown';

/**
 * Adds each input to `mtimesMs`, by its absolute path, before the bundler reads it. A later time
 * could be that of an edit which the bundle lacks.
 */
export function recordInputTimes(
  mtimesMs: Map<string, number>,
  isInput: (id: string) => boolean,
): Plugin {
  return {
    name: 'input times',
    load: {
      order: 'pre',
      handler(id) {
        // A master and its browser scripts share some files.
        if (isInput(id) && !mtimesMs.has(id)) mtimesMs.set(id, statSync(id).mtimeMs);
      },
    },
  };
}
