/**
 * The system call, flag, socket option and ioctl numbers that wrapper.pl needs. Perl without modules
 * has no names for them.
 */
import { MesozooError } from '#protocol/core/errors.ts';

const COLUMNS: Partial<Record<NodeJS.Architecture, number>> = {
  x64: 0,
  arm64: 1,
  riscv64: 1,
  loong64: 1,
  ppc64: 2,
  s390x: 3,
};
const NUMBERS = {
  setsid: [112, 157, 66, 66],
  wait4: [61, 260, 114, 114],
  prlimit: [302, 261, 325, 334],
  prctl: [157, 167, 171, 172],
  setgroups: [116, 159, 81, 206],
  setresgid: [119, 149, 169, 210],
  setresuid: [117, 147, 164, 208],
  setns: [308, 268, 350, 339],
  bpf: [321, 280, 361, 351],
  sigprocmask: [14, 135, 174, 175],
  sigpending: [127, 136, 175, 176],
  times: [100, 153, 43, 43],
  fstatfs: [138, 44, 100, 100],
  openat: [257, 56, 286, 288],
  statx: [332, 291, 383, 379],
  fsync: [74, 82, 118, 118],
  syncfs: [306, 267, 348, 338],
  read: [0, 63, 3, 3],
  write: [1, 64, 4, 4],
  pread: [17, 67, 179, 180],
  sendfile: [40, 71, 186, 187],
  copy_file_range: [326, 285, 379, 375],
  utimensat: [280, 88, 304, 315],
  dup3: [292, 24, 316, 326],
  pipe2: [293, 59, 317, 325],
  fcntl: [72, 25, 55, 55],
  fchmod: [91, 52, 94, 94],
  fchown: [93, 55, 95, 207],
  clone: [56, 220, 120, 120],
  close: [3, 57, 6, 6],
  capget: [125, 90, 183, 184],
  capset: [126, 91, 184, 185],
  sigaction: [13, 134, 173, 174],
  keyctl: [250, 219, 271, 280],
  sched_getscheduler: [145, 120, 157, 157],
  sched_setscheduler: [144, 119, 156, 156],
  ioprio_get: [252, 31, 274, 283],
  ioprio_set: [251, 30, 273, 282],
  SO_PEERCRED: [17, 17, 21, 17],
  O_NOFOLLOW: [0o400000, 0o100000, 0o100000, 0o400000],
  TIOCSPTLCK: [0x40045431, 0x40045431, 0x80045431, 0x40045431],
  TIOCGPTN: [0x80045430, 0x80045430, 0x40045430, 0x80045430],
  TIOCSWINSZ: [0x5414, 0x5414, 0x80087467, 0x5414],
};

/** Returns `NAME=NUMBER` strings. Throws LAUNCH_FAILED. */
export function getKernelNumbers(): string[] {
  const column = COLUMNS[process.arch];
  if (column === undefined)
    throw new MesozooError('LAUNCH_FAILED', `agents need a 64-bit host, not ${process.arch}`);
  return Object.entries(NUMBERS).map(([name, row]) => `${name}=${row[column]}`);
}
