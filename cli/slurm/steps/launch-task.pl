# The parent of one task of a step. It does what Node cannot: set resource limits, and report the task's usage.
#
#   perl launch-task.pl NAME=NUMBER...     with the numbers of runtime/agent/wrapper/kernel-numbers.ts
#
# Descriptor 3 is a socket to local-task.ts, which sends NUL-terminated fields and closes its side. The replies are lines:
#   PID                                            the task can receive signals
#   STATUS USER_MICROSECONDS SYSTEM_MICROSECONDS KIB    its wait status, CPU time and peak resident memory
use strict;

my %NUMBER = map { /(.*)=(.*)/ ? ($1, $2 + 0) : () } @ARGV;
my ($PR_SET_PDEATHSIG, $SIGKILL) = (1, 9);
my ($SIG_BLOCK, $SIG_UNBLOCK, $TERM_SET) = (0, 1, pack('Q', 1 << 14));
# Signals to the whole job or to a terminal's process group are meant for the task.
my @IGNORED = qw(HUP INT QUIT TERM USR1 USR2 ALRM XCPU PIPE);
$SIG{$_} = 'IGNORE' for @IGNORED;
$0 = 'mesozoo-step';

end_with_parent();
open my $srun, '+<&=', 3 or die "descriptor 3: $!\n";
my ($directory, $umask, $limits, $prolog, $epilog, $count, @rest) = unpack '(Z*)*', do { local $/; readline $srun };
my @argv = splice @rest, 0, $count or exit 1;
%ENV = @rest;
umask $umask;
chdir $directory or fail("chdir(): $directory");

# A blocked SIGTERM stays pending, which shows local-task.ts that the task has got it with the whole process group.
syscall $NUMBER{sigprocmask}, $SIG_BLOCK, $TERM_SET, 0, 8;
my $pid = fork // fail('fork()');
become_task() unless $pid;
# This discards a pending signal, which may have come before the task existed.
$SIG{TERM} = 'IGNORE';
my ($status, $usage) = (pack('i'), pack('l!18'));
syscall($NUMBER{wait4}, $pid, $status, 0, $usage) == $pid or fail('wait4()');
syscall $NUMBER{sigprocmask}, $SIG_UNBLOCK, $TERM_SET, 0, 8;
$SIG{$_} = 'DEFAULT' for @IGNORED;
$ENV{SLURM_TASK_PID} = $pid;
system { $epilog } $epilog if length $epilog;
my ($user_s, $user_us, $system_s, $system_us, $kib) = unpack 'l!5', $usage;
syswrite $srun, join(' ', unpack('i', $status), $user_s * 1e6 + $user_us, $system_s * 1e6 + $system_us, $kib) . "\n";

sub become_task {
  end_with_parent();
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

# A killed srun no longer holds the step's CPUs and GPUs, so its tasks must not go on using them.
sub end_with_parent {
  syscall $NUMBER{prctl}, $PR_SET_PDEATHSIG, $SIGKILL, 0, 0, 0;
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
