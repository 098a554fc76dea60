/** Test data: process trees, and what they print after their stop signal. */
import type { TaskSignal } from '#protocol/tasks/spec/signals.ts';

/**
 * A server with one worker, which has no handler and finishes its job after the server's signal.
 * With the argument `block`, the server polls for the blocked signal, as one with signalfd does.
 */
export const SERVER_PROGRAM = `
$| = 1;
sub nap { select undef, undef, undef, shift }
pipe my $reader, my $writer;
if (!fork) { close $writer; readline $reader; nap 0.3; print "job done\\n"; exit }
my @signals;
if (@ARGV) {
  require POSIX;
  my $set = POSIX::SigSet->new(15);
  POSIX::sigprocmask(POSIX::SIG_BLOCK(), $set);
  print "ready\\n";
  do { nap 0.05; POSIX::sigpending($set) } until $set->ismember(15);
  @signals = 'TERM';
} else {
  $SIG{$_} = sub { push @signals, shift } for qw(TERM INT QUIT);
  print "ready\\n";
  nap 0.05 until @signals;
}
close $writer;
wait;
print "server got @signals\\n";
`;

export interface StopCase {
  readonly name: string;
  /** For `sh -c`. $SERVER runs `SERVER_PROGRAM`. */
  readonly script: string;
  readonly signal?: TaskSignal;
  readonly output: readonly string[];
}

const output = ['job done', 'server got TERM'];

export const stopCases: readonly StopCase[] = [
  { name: 'a server stops its worker itself', script: 'exec $SERVER', output },
  { name: 'a server outlives the shell above it', script: '$SERVER; echo next', output },
  { name: 'a loop does not restart the server', script: 'while :; do $SERVER; done', output },
  { name: 'the reader of a pipe stays to the end', script: '$SERVER | cat', output },
  { name: 'a server that blocks the signal gets it', script: '$SERVER block; :', output },
  { name: 'timeout does not signal the worker', script: 'timeout 999 $SERVER; :', output },
  { name: 'a daemon follows the main process', script: '($SERVER &); exec sleep 999', output },
  { name: 'without a handler, all get it', script: 'sleep 999 & echo ready; wait', output: [] },
  {
    name: 'a trap forwards the signal, and the server gets no other',
    script: `trap 'kill -QUIT $!; wait' TERM; $SERVER & wait`,
    output: ['job done', 'server got QUIT'],
  },
  {
    name: 'what a trap leaves behind gets the signal afterwards',
    script: `trap 'sleep 0.3; echo saved; exit' TERM; sleep 999 & echo ready; wait`,
    output: ['saved'],
  },
  {
    name: 'a command in the foreground of a shell with a trap gets nothing',
    script: `trap 'echo trap; exit' TERM; perl -le '$| = 1; $SIG{TERM} = sub { print "signalled" }; print "ready"; sleep 2'; sleep 999 & wait`,
    output: ['trap'],
  },
  {
    name: 'a trap for SIGINT is trusted too',
    script: `trap 'kill -QUIT $!; wait' INT; $SERVER & wait`,
    signal: 'SIGINT',
    output: ['job done', 'server got QUIT'],
  },
  {
    name: 'a script is trusted, whatever its name and arguments',
    script: `printf '#!/bin/sh\\n%s' 'trap "kill -QUIT \\$!; wait" INT; $SERVER & wait' >su; chmod +x su; exec ./su -c x`,
    signal: 'SIGINT',
    output: ['job done', 'server got QUIT'],
  },
  {
    name: 'SIGINT passes a shell, which always catches it',
    script: '$SERVER; :',
    signal: 'SIGINT',
    output: ['job done', 'server got INT'],
  },
];
