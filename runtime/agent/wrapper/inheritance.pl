# What a process inherits from the agent if it runs for a user. Whoever started the agent may have had a private file
# open, or capabilities, keys or priorities, and fork and exec pass all of these on. This is the whole list
# (docs/reference/isolation.md has it for users; docs/design/access.md#what-a-task-inherits has the reasons):
#
#   descriptors      0, 1 and 2, and those that the caller keeps                              reset_inheritance
#   capabilities     none; the bounding set and other restrictions stay                       reset_inheritance
#   limits           the agent's, but none of root's for nice values and real-time priority   reset_inheritance
#   scheduling       the agent's policy and I/O priority, unless they are above the default   reset_inheritance
#   signals          none is ignored or blocked                            Node up to 31, then reset_inheritance
#   groups, keyring  the account's groups, and a new session keyring                          leave_agent_account
#   variables, umask, directory, session, terminal, oom_score_adj: the request's              become_command
#
# The launcher calls `reset_inheritance` once, so a task pays nothing for it. Any other process that will run as a
# user's account starts through reset-inheritance.pl.
use strict;
our %NUMBER;

my ($PR_GET_SECUREBITS, $PR_SET_SECUREBITS, $SECBIT_NO_SETUID_FIXUP, $CAPABILITY_VERSION) = (27, 28, 4, 0x20080522);
my ($RLIMIT_NICE, $RLIMIT_RTPRIO, $SCHED_OTHER, $SCHED_BATCH, $SCHED_IDLE) = (13, 14, 0, 3, 5);
# The default is level 4 of the best-effort class. Smaller numbers come first.
my ($IOPRIO_WHO_PROCESS, $IOPRIO_DEFAULT) = (1, 2 << 13 | 4);
my ($KEYCTL_JOIN_SESSION_KEYRING, $KEYCTL_LINK, $SESSION_KEYRING, $USER_KEYRING) = (1, 8, -3, -4);
# EPERM, EACCES and ENOSYS: a filter or the kernel denies keyrings, to the command as well.
my %LACKS_KEYRINGS = map { $_ => 1 } 1, 13, 38;
my $keeps_capabilities;

sub reset_inheritance {
  my ($last_descriptor) = @_;
  opendir my $listing, '/proc/self/fd' or die "/proc/self/fd: $!\n";
  my @descriptors = grep { /^\d/ and $_ > $last_descriptor } readdir $listing;
  closedir $listing;
  syscall $NUMBER{close}, $_ + 0 for @descriptors;
  drop_inheritable_capabilities();
  drop_priorities();
  # An action of all zeros is the default. The C library would refuse 32 and 33.
  syscall $NUMBER{sigaction}, $_, my $default = "\0" x 32, 0, 8 for 32 .. 64;
}

# The kernel empties the ambient set with the inheritable one, so no capability survives an exec by an ordinary account.
sub drop_inheritable_capabilities {
  my ($header, $sets) = (pack('Li', $CAPABILITY_VERSION, 0), "\0" x 24);
  syscall($NUMBER{capget}, $header, $sets) == 0 or die "capget: $!\n";
  # The effective, permitted and inheritable sets, first for the capabilities 0 to 31 and then for the others.
  my @words = unpack 'L6', $sets;
  if ($words[2] or $words[5]) {
    $sets = pack 'L6', @words[0, 1], 0, @words[3, 4], 0;
    syscall($NUMBER{capset}, $header, $sets) == 0 or die "capset: $!\n";
  }
  # With this bit, root keeps its capabilities when it becomes another account.
  my $bits = syscall $NUMBER{prctl}, $PR_GET_SECUREBITS, 0, 0, 0, 0;
  $keeps_capabilities = $bits > 0 && $bits & $SECBIT_NO_SETUID_FIXUP
    && syscall $NUMBER{prctl}, $PR_SET_SECUREBITS, $bits & ~$SECBIT_NO_SETUID_FIXUP, 0, 0, 0;
}

# Only drops what would put a task before the servers. Who starts the agent at a low priority means its tasks too.
sub drop_priorities {
  my $policy = syscall $NUMBER{sched_getscheduler}, 0;
  syscall $NUMBER{sched_setscheduler}, 0, $SCHED_OTHER, my $priority = pack 'i', 0
    unless grep { $_ == $policy } $SCHED_OTHER, $SCHED_BATCH, $SCHED_IDLE;
  syscall $NUMBER{ioprio_set}, $IOPRIO_WHO_PROCESS, 0, 0 if syscall($NUMBER{ioprio_get}, $IOPRIO_WHO_PROCESS, 0) < $IOPRIO_DEFAULT;
  # Any other agent runs only its own account's tasks, and the limits are that account's.
  return unless $> == 0;
  syscall $NUMBER{prlimit}, 0, $_, my $none = pack('QQ', 0, 0), 0 for $RLIMIT_NICE, $RLIMIT_RTPRIO;
}

# Does all that root must do before it switches to the account, and returns the uid.
sub leave_agent_account {
  my ($uid, $gid, @groups) = map { $_ + 0 } @_;
  die "its account would get root's capabilities: start the agent without the securebit no-setuid-fixup\n" if $keeps_capabilities;
  my $list = pack 'I*', @groups;
  syscall($NUMBER{setgroups}, scalar @groups, $list) == 0 and syscall($NUMBER{setresgid}, $gid, $gid, $gid) == 0
    or die "the groups of its account could not be set: $!\n";
  # A process may use every key in its session keyring, whatever its uid. It cannot leave one, but only join another.
  # Root creates that, because an ordinary account has a quota of 200 keys.
  syscall($NUMBER{keyctl}, $KEYCTL_JOIN_SESSION_KEYRING, 0) >= 0 or $LACKS_KEYRINGS{ $! + 0 }
    or die "its session keyring could not be created: $!\n";
  return $uid;
}

sub set_uids {
  syscall($NUMBER{setresuid}, @_) == 0 or die "failed to switch to its account: $!\n";
}

# Switches for good. As after a login, the session keyring leads to the account's own keys.
sub enter_account {
  my ($uid) = @_;
  set_uids($uid, $uid, $uid);
  syscall $NUMBER{keyctl}, $KEYCTL_LINK, $USER_KEYRING, $SESSION_KEYRING;
}

1;
