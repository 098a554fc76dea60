/** Converts exit codes and signals to the Linux numbers that Mesos reports. */

/** Signal names in numeric order, starting at 1. */
const signals = [
  'HUP INT QUIT ILL TRAP ABRT BUS FPE KILL USR1 SEGV USR2 PIPE ALRM TERM STKFLT',
  'CHLD CONT STOP TSTP TTIN TTOU URG XCPU XFSZ VTALRM PROF WINCH IO PWR SYS',
].flatMap((line) => line.split(' ').map((name) => `SIG${name}`));

export function getSignalName(number: number): string | undefined {
  return signals[number - 1];
}

/**
 * Encodes as wait(2) does: 256 for exit code 1, 9 for SIGKILL. As in shells, exit code 128 + n
 * means signal n.
 */
export function toWaitStatus({
  exitCode,
  signal = '',
}: {
  readonly exitCode?: number;
  readonly signal?: string;
}): number | undefined {
  if (exitCode === undefined) return signals.indexOf(signal) + 1 || undefined;
  return getSignalName(exitCode - 128) ? exitCode - 128 : exitCode * 256;
}

/** Decodes a status of wait(2). `signalNumber` is 0 if the process exited by itself. */
export function fromWaitStatus(status: number): { exitCode: number; signalNumber: number } {
  return { exitCode: status >> 8, signalNumber: status & 0x7f };
}
