/**
 * The system call, socket option and ioctl numbers that wrapper.pl needs. Perl without modules has
 * no names for them.
 */
import { MesozooError } from '../../../protocol/core/errors.ts';

const CALLS = ['setsid', 'wait4', 'prlimit', 'prctl', 'setgroups', 'setresgid', 'setresuid', 'bpf'];
const REQUESTS = ['SO_PEERCRED', 'TIOCSPTLCK', 'TIOCGPTN', 'TIOCSWINSZ'];
const GENERIC_REQUESTS = [17, 0x40045431, 0x80045430, 0x5414];
const GENERIC = [157, 260, 261, 167, 159, 149, 147, 280, ...GENERIC_REQUESTS];
const NUMBERS: Partial<Record<NodeJS.Architecture, readonly number[]>> = {
  x64: [112, 61, 302, 157, 116, 119, 117, 321, ...GENERIC_REQUESTS],
  arm64: GENERIC,
  riscv64: GENERIC,
  loong64: GENERIC,
  ppc64: [66, 114, 325, 171, 81, 169, 164, 361, 21, 0x80045431, 0x40045430, 0x80087467],
  s390x: [66, 114, 334, 172, 206, 210, 208, 351, ...GENERIC_REQUESTS],
};

/** Returns `NAME=NUMBER` strings. Throws LAUNCH_FAILED. */
export function getKernelNumbers(): string[] {
  const numbers = NUMBERS[process.arch];
  if (numbers === undefined)
    throw new MesozooError('LAUNCH_FAILED', `agents need a 64-bit host, not ${process.arch}`);
  return [...CALLS, ...REQUESTS].map((name, at) => `${name}=${numbers[at]}`);
}
