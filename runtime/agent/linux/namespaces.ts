/** Reaches into the namespaces of a rootless engine's containers, which the agent's account owns. */
import { spawn } from 'node:child_process';
import { readlinkSync } from 'node:fs';
import { Duplex } from 'node:stream';
import { getSystemErrorName } from 'node:util';
import { tryRead } from '../../basics/try-read.ts';
import { findProgram } from './programs.ts';

/** Writes the errno of `connect` to descriptor 3, and then copies both ways until one side ends. */
const CONNECT = `
socket my $peer, 2, 1, 0 or exit 1;
my $errno = connect($peer, pack 'S n C4 x8', 2, $ARGV[1], split /\\./, $ARGV[0]) ? 0 : 0 + $!;
open my $report, '>&=', 3;
syswrite $report, $errno;
until ($errno) {
  my $ready = '';
  vec($ready, $_, 1) = 1 for 0, fileno $peer;
  select $ready, undef, undef, undef;
  my ($from, $to) = vec($ready, 0, 1) ? (*STDIN, $peer) : ($peer, *STDOUT);
  sysread $from, my $chunk, 65536 or exit;
  syswrite $to, $chunk;
}`;
/** The code of an error that says nothing about the server. */
export const NOT_ENTERED = "nsenter cannot enter the container's network";

/** Returns undefined if the process has exited, or the agent has no power over it. */
export function readNamespace(pid: number, kind: 'mnt' | 'user'): string | undefined {
  return tryRead(() => readlinkSync(`/proc/${pid}/ns/${kind}`));
}

/** Never true for root, because the owner of a namespace could control a process that enters it. */
export function isInOwnedNamespace(pid: number): boolean {
  const namespace = process.getuid!() === 0 ? undefined : readNamespace(pid, 'user');
  return namespace !== undefined && namespace !== readNamespace(process.pid, 'user');
}

/** Like `net.connect` to an IPv4 address, from the network of a process. Throws MISSING_PROGRAM. */
export function connectInside(pid: number, host: string, port: number): Duplex {
  const enter = [`--target=${pid}`, '--user', '--net', '--preserve-credentials'];
  const args = [...enter, findProgram('perl'), '-e', CONNECT, host, String(port)];
  const child = spawn(findProgram('nsenter'), args, {
    env: {},
    stdio: ['pipe', 'pipe', 'ignore', 'pipe'],
  });
  const stream = new Duplex({
    read: () => void child.stdout?.resume(),
    write: (chunk, _, written) => void child.stdin?.write(chunk, () => written()),
  });
  const fail = (code: string) => stream.destroy(Object.assign(new Error(code), { code }));
  child.on('error', () => fail(NOT_ENTERED));
  if (child.pid === undefined) return stream;
  child.on('close', (status) => (status ? fail(NOT_ENTERED) : stream.push(null)));
  child.stdin!.on('error', () => undefined); // 'close' follows
  child.stdout!.on('data', (chunk) => stream.push(chunk) || child.stdout!.pause());
  child.stdio[3]!.once('data', (errno) =>
    Number(errno) === 0 ? stream.emit('connect') : fail(getSystemErrorName(-Number(errno))),
  );
  return stream.on('close', () => child.kill('SIGKILL'));
}
