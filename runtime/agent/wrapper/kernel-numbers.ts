/**
 * The system call, socket option and ioctl numbers that wrapper.pl needs. Perl without modules has
 * no names for them.
 */
import { MesozooError } from '../../../protocol/core/errors.ts';

const CALLS = [
  ...['setsid', 'wait4', 'prlimit', 'prctl', 'setgroups', 'setresgid', 'setresuid', 'bpf'],
  ...['sigprocmask', 'sigpending', 'times', 'openat', 'read', 'write'],
];
const REQUESTS = ['SO_PEERCRED', 'TIOCSPTLCK', 'TIOCGPTN', 'TIOCSWINSZ'];
const GENERIC_REQUESTS = [17, 0x40045431, 0x80045430, 0x5414];
const POWER_REQUESTS = [21, 0x80045431, 0x40045430, 0x80087467];
const GENERIC = [
  157,
  260,
  261,
  167,
  159,
  149,
  147,
  280,
  135,
  136,
  153,
  56,
  63,
  64,
  ...GENERIC_REQUESTS,
];
const NUMBERS: Partial<Record<NodeJS.Architecture, readonly number[]>> = {
  x64: [112, 61, 302, 157, 116, 119, 117, 321, 14, 127, 100, 257, 0, 1, ...GENERIC_REQUESTS],
  arm64: GENERIC,
  riscv64: GENERIC,
  loong64: GENERIC,
  ppc64: [66, 114, 325, 171, 81, 169, 164, 361, 174, 175, 43, 286, 3, 4, ...POWER_REQUESTS],
  s390x: [66, 114, 334, 172, 206, 210, 208, 351, 175, 176, 43, 288, 3, 4, ...GENERIC_REQUESTS],
};

/** Returns `NAME=NUMBER` strings. Throws LAUNCH_FAILED. */
export function getKernelNumbers(): string[] {
  const numbers = NUMBERS[process.arch];
  if (numbers === undefined)
    throw new MesozooError('LAUNCH_FAILED', `agents need a 64-bit host, not ${process.arch}`);
  return [...CALLS, ...REQUESTS].map((name, at) => `${name}=${numbers[at]}`);
}
