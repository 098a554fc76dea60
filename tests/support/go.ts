/**
 * Turns off optimization and debug information. All Go programs of the tests are built with the same
 * flags, so that Go compiles its standard library only once.
 */
export const FAST_GO_BUILD_FLAGS = [
  '-buildvcs=false',
  '-gcflags=all=-N -l -dwarf=false',
  '-ldflags=-s -w',
] as const;
