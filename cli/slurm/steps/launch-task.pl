# The parent of one task of a step. It does what Node cannot: set resource limits, report the task's usage, and
# adopt its orphans, which it kills at SIGIO: when the step has ended, or srun has died.
#
#   perl launch-task.pl NAME=NUMBER...     with the numbers of runtime/agent/wrapper/kernel-numbers.ts
#
# Descriptor 3 is a socket to local-task.ts, which sends NUL-terminated fields and closes its side. The replies are lines:
#   PID                                            the task can receive signals
#   STATUS USER_MICROSECONDS SYSTEM_MICROSECONDS KIB    its wait status, CPU time and peak resident memory
use strict;

my %NUMBER = map { /(.*)=(.*)/ ? ($1, $2 + 0) : () } @ARGV;
my ($PR_SET_PDEATHSIG, $PR_SET_CHILD_SUBREAPER, $SIGKILL, $SIGIO, $EINTR, $WNOHANG) = (1, 36, 9, 29, 4, 1);
# A process that survives this many rounds of SIGKILL is blocked on a device or has changed its user.
my ($KILLS_MAX, $KILL_PAUSE_SECONDS) = (250, 0.02);
my ($SIG_BLOCK, $SIG_UNBLOCK, $TERM_SET) = (0, 1, pack('Q', 1 << 14));
# Signals to the whole job or to a terminal's process group are meant for the task.
my @IGNORED = qw(HUP INT QUIT TERM USR1 USR2 ALRM XCPU PIPE);
$SIG{$_} = 'IGNORE' for @IGNORED;

signal_at_parent_death($SIGIO);
syscall $NUMBER{prctl}, $PR_SET_CHILD_SUBREAPER, 1, 0, 0, 0;
open my $srun, '+<&=', 3 or die "descriptor 3: $!\n";
my ($directory, $umask, $limits, $prolog, $epilog, $count, @rest) = unpack '(Z*)*', do { local $/; readline $srun };
# The request is empty if srun has died before it sent one.
my @argv = splice @rest, 0, $count or exit 1;
%ENV = @rest;
umask $umask;
chdir $directory or fail("chdir(): $directory");

# A blocked SIGTERM stays pending, which shows local-task.ts that the task has got one: from the agent, or with
# the whole process group.
syscall $NUMBER{sigprocmask}, $SIG_BLOCK, $TERM_SET, 0, 8;
my $pid = fork // fail('fork()');
become_task() unless $pid;
# This discards a pending signal, which may have come before the task existed.
$SIG{TERM} = 'IGNORE';
# By this title the agent finds the task (runtime/agent/linux/step-processes.ts).
$0 = "mesozoo-step $ENV{MESOZOO_STEP}";
my ($is_closed, @readers);
$SIG{IO} = \&close_step;
my ($status, $usage) = (pack('i'), pack('l!18'));
while ((my $reaped = syscall $NUMBER{wait4}, -1, $status, 0, $usage) != $pid) {
  $reaped > 0 or $! == $EINTR or fail('wait4()');
}
# The shell of an MPI gang's rank dies of the stop signal, while its program may still be saving.
if ($ENV{MESOZOO_SRUN} and is_terminating()) { 1 while wait > 0 }
$0 = 'mesozoo-reaper';
syscall $NUMBER{sigprocmask}, $SIG_UNBLOCK, $TERM_SET, 0, 8;
$ENV{SLURM_TASK_PID} = $pid;
if (length $epilog) {
  local @SIG{@IGNORED} = map {'DEFAULT'} @IGNORED;
  system { $epilog } $epilog;
}
my ($user_s, $user_us, $system_s, $system_us, $kib) = unpack 'l!5', $usage;
syswrite $srun, join(' ', unpack('i', $status), $user_s * 1e6 + $user_us, $system_s * 1e6 + $system_us, $kib) . "\n";
close $_ for *STDIN, *STDOUT, *STDERR;
# SIGIO has come during the grace period, when close_step spares the task. Now we kill what it has left behind.
close_step() if $is_closed;
# The step's other tasks may still use what this one has left behind.
1 while wait > 0;

# A killed srun no longer holds the step's CPUs and GPUs, so its tasks go on only during a grace period.
sub close_step {
  local $!;
  $is_closed = 1;
  if (is_terminating()) {
    # Without a reader, the task would die of SIGPIPE at its next output.
    -p and open $readers[@readers], '<', $_ for '/proc/self/fd/1', '/proc/self/fd/2';
    return;
  }
  for (1 .. $KILLS_MAX) {
    my $reaped;
    1 while ($reaped = waitpid -1, $WNOHANG) > 0;
    last if $reaped < 0;
    kill_children();
    select undef, undef, undef, $KILL_PAUSE_SECONDS;
  }
  kill 'KILL', $$;
}

# Their children become ours for the next round.
sub kill_children {
  opendir my $processes, '/proc' or return;
  for my $other (reverse grep {/^\d/} readdir $processes) {
    open my $stat, '<', "/proc/$other/stat" or next;
    my ($parent) = join('', readline $stat) =~ /.*\) \S (\d+)/s;
    kill 'KILL', $other if $parent == $$;
  }
}

sub is_terminating {
  syscall $NUMBER{sigpending}, my $pending = pack('Q'), 8;
  return ($pending & $TERM_SET) eq $TERM_SET;
}

sub become_task {
  signal_at_parent_death($SIGKILL);
  $SIG{$_} = 'DEFAULT' for @IGNORED;
  syswrite $srun, "$$\n";
  syscall $NUMBER{sigprocmask}, $SIG_UNBLOCK, $TERM_SET, 0, 8;
  $ENV{SLURM_TASK_PID} = $$;
  run_prolog() if length $prolog;
  my $resource = 0;
  set_soft_limit($resource++, $_) for split /,/, $limits;
  exec { $argv[0] } @argv;
  fail("execve(): $argv[0]");
}

sub signal_at_parent_death {
  syscall $NUMBER{prctl}, $PR_SET_PDEATHSIG, $_[0], 0, 0, 0;
}

# The lines that the prolog prints change the task's environment, or go to its output.
sub run_prolog {
  # With only one argument, Perl would pass a path with spaces to the shell.
  open my $output, '-|', '/bin/sh', '-c', 'exec "$0"', $prolog or fail("task prolog $prolog");
  while (my $line = readline $output) {
    if ($line =~ /^export\s+([^=\s]+)\s*=(.*)/) { $ENV{$1} = $2 }
    elsif ($line =~ /^unset\s+(\S+)/) { delete $ENV{$1} }
    elsif ($line =~ /^print (.*)/) { syswrite STDOUT, "$1\n" }
  }
  return if close $output;
  print STDERR "slurmstepd: error: the task prolog $prolog failed\n";
  exit 1;
}

# As in Slurm, the node's hard limit caps the value.
sub set_soft_limit {
  my ($resource, $value) = @_;
  my $limit = pack 'QQ';
  length $value and syscall($NUMBER{prlimit}, 0, $resource, 0, $limit) == 0 or return;
  my $hard = (unpack 'QQ', $limit)[1];
  $limit = pack 'QQ', $value eq 'unlimited' || $value > $hard ? $hard : $value, $hard;
  syscall $NUMBER{prlimit}, 0, $resource, $limit, 0;
}

# As in Slurm, the exit code is the error's number.
sub fail {
  my $number = $! + 0;
  print STDERR "slurmstepd: error: $_[0]: $!\n";
  exit $number;
}
