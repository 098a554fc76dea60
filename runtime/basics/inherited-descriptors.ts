import { closeSync, readdirSync } from 'node:fs';
import { succeeds, tryRead, tryReadText } from './try-read.ts';

const O_CLOEXEC = 0o2000000;

/**
 * Closes the descriptors above 2 that this process would pass on to every child. Node opens all of
 * its own with close-on-exec, and sets that flag on those that it inherits, but only up to the first
 * gap after 15. A script's `exec 200>file` is therefore left.
 */
export function closeInheritedDescriptors(): void {
  for (const descriptor of (tryRead(() => readdirSync('/proc/self/fd')) ?? []).map(Number)) {
    const flags = /^flags:\s*(\d+)/m.exec(
      tryReadText(`/proc/self/fdinfo/${descriptor}`) ?? '',
    )?.[1];
    if (descriptor > 2 && flags !== undefined && (Number.parseInt(flags, 8) & O_CLOEXEC) === 0)
      succeeds(() => closeSync(descriptor));
  }
}
