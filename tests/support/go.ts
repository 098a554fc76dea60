import { spawnSync } from 'node:child_process';

/**
 * Turns off optimization and debug information. All Go programs of the tests are built with the same
 * flags, so that Go compiles its standard library only once.
 */
export const FAST_GO_BUILD_FLAGS = [
  '-buildvcs=false',
  '-gcflags=all=-N -l -dwarf=false',
  '-ldflags=-s -w',
] as const;

/** Returns the command of Go 1.27 or later. */
export function findGo(): string | undefined {
  return ['go', '/usr/local/go/bin/go'].find((go) => {
    const version = spawnSync(go, ['version'], { encoding: 'utf8' }).stdout ?? '';
    return Number(/go1\.(\d+)/.exec(version)?.[1]) >= 27;
  });
}
