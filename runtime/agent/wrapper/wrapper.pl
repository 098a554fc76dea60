# The wrapper: a small supervisor process between the agent and a command. It runs outside the agent's session, so it
# survives the agent, and records the command's exit status on disk. Then it accepts the next command.
# Why it is written in Perl without modules: docs/design/agents.md#why-perl.
#
#   perl wrapper.pl launcher|wrapper BOOT PATH=DIRECTORIES NAME=NUMBER...
#
# BOOT is the host's boot id; the numbers are architecture-specific constants (kernel-numbers.ts). Descriptor 3 is a
# socket to the agent (wrapper.ts). A request is its length in ten bytes, then NUL-terminated fields. Replies are lines:
#   ready                            once, at startup
#   checking PID                     before the request's directories are checked, which may hang (probe.pl)
#   lacks INDEX VERDICT              before `failed`, if such a check has failed
#   started PID TIME PARENT BOOT     TIME is the start time from /proc/PID/stat
#   failed REASON                    instead of `started`; NUL encodes a line break
#   ended STATUS MICROSECONDS KIB    after either: CPU time and peak resident memory from wait4(2); then `clean` if no
#                                    process remains, the limit that the command exceeded (cgroups.pl),
#                                    `output=ERRNO` if output is missing (output.pl), and the answer of host-state.sh
#
# The same records are stored in the symbolic links `started` and `exit` of the run, because creating a link is
# atomic and fails if the name exists. The agent creates a *directory* `started` to fence off a run that has not started
# yet (runs.ts). The process that writes `started` is the one that executes the command, so no command runs unrecorded.
use strict;

my $role = shift;
my ($boot, @numbers) = @ARGV;
our %NUMBER = map { /(.*)=(.*)/ ? ($1, $2 + 0) : () } @numbers;
our $HERE = __FILE__ =~ s{/[^/]*$}{}r;
require "$HERE/$_" for qw(inheritance.pl launcher.pl cgroups.pl exec.pl probe.pl connection.pl output.pl copier.pl sync.pl);
# Read now, because an upgrade may remove the file while a command runs.
my $HOST_STATE_SCRIPT = read_file("$HERE/../../basics/host-state.sh");
# The names of a request's first values, in order. Perl has no JSON parser without modules, so we take each line's key.
my @FIELDS = read_file("$HERE/request-fields.json") =~ /^ *"(\w+)":/mg or die "request-fields.json is missing\n";
my ($AGENT_PATH) = map {/^PATH=(.*)/s} @numbers;

my ($ENOENT, $ENOSPC, $TIOCSCTTY, $PR_SET_CHILD_SUBREAPER, $WNOHANG, $SIG_SETMASK) = (2, 28, 0x540E, 36, 1, 2);
my ($AT_FDCWD, $O_RDONLY, $O_WRONLY, $O_CLOEXEC, $LOCK_SH_NB) = (-100, 0, 1, 0x80000, 5);
my @IGNORED = qw(HUP INT TERM QUIT USR1 USR2);
my ($IGNORED_SET, $EMPTY_SET) = (pack('Q', 0x4A07), pack('Q', 0));
# A brief command that follows another within this time may leave its cgroups to the next. A tick is 10 ms.
my ($IDLE_SECONDS, $BRIEF_TICKS) = (0.5, 50);
# A process that survives SIGKILL this long is blocked on a device or has changed its user.
my $KILL_SECONDS = 5;
our $copier;
my ($is_busy, $microseconds, $kib_max, @temporary, $temporary_lock);

$SIG{$_} = 'IGNORE' for @IGNORED;
open our $agent, '+<&=', 3 or die "descriptor 3: $!\n";
my @exec_args = $role eq 'launcher' ? serve_agent() : ();

# Rename the process, so that a user who kills Perl scripts by name does not hit it.
$0 = 'mesozoo-wrapper';
my $wrapper = $$;
# An enclosing shell may have set its own variables.
%ENV = ();
# As a subreaper, the wrapper inherits orphans from any session, so having no children means that nothing remains.
syscall $NUMBER{prctl}, $PR_SET_CHILD_SUBREAPER, 1, 0, 0, 0;
# Blocked signals show as pending, and a command gets all of them back with one system call.
syscall $NUMBER{sigprocmask}, $SIG_SETMASK, $IGNORED_SET, 0, 8;
restore_signals();
run_exec(@exec_args) if @exec_args;
reply('ready');
while (my $request = read_request()) {
  my $end = run($request);
  close_outputs();
  my $is_recorded = record_exit($request, $end);
  # An agent that runs syncs the end in its journal, together with others.
  reply("ended $end") or sync_records($request);
  # The disk is full, so the exit record is missing. The agent has our reply, but cannot checkpoint it either, and would
  # lose the status if it were restarted. So we keep trying until the record is written.
  pause(1) until $is_recorded or record_exit($request, $end);
  last if $end !~ / clean/;
  $is_busy = select(my $descriptor_3 = "\x08", undef, undef, $IDLE_SECONDS) > 0;
  remove_cgroups() unless $is_busy;
}
remove_cgroups() and remove_parents();

# Returns nothing if the agent disconnects, even in mid-message. Never reads ahead: the next message may be for
# another process.
sub read_message {
  sysread($agent, my $length, 10) == 10 or return;
  return unpack '(Z*)*', read_bytes($length) // return;
}

sub read_bytes {
  my ($count) = @_;
  my $bytes = '';
  sysread $agent, $bytes, $count - length $bytes, length $bytes or return while length $bytes < $count;
  return $bytes;
}

sub read_request {
  my %request;
  (@request{@FIELDS}, my $count, my @rest) = read_message() or return;
  $request{limits} = [map { [split /:/] } split /,/, $request{limits}];
  $request{argv} = [splice @rest, 0, $count];
  $count = shift @rest;
  $request{checks} = [splice @rest, 0, $count];
  # The environment is a delta from the previous command: first the names to remove, then the changed pairs.
  my $gone = shift @rest;
  delete @ENV{ splice @rest, 0, $gone };
  while (my ($name, $value) = splice @rest, 0, 2) { $ENV{$name} = $value }
  return \%request;
}

sub run {
  my ($request) = @_;
  my $started_at = syscall $NUMBER{times}, 0;
  ($microseconds, $kib_max) = (0, 0);
  my $pid = eval { start($request) } or report_failure($@);
  my $status = $pid ? await_exit($pid) : 125;
  # Honor the grace period: a shell dies of SIGTERM at once, while a server that it started may still be saving.
  my $has_leftovers;
  copy_brief_output() or pause(0.02) while $has_leftovers = has_children() and -l "$request->{records}grace";
  my @exceeded = exceeded_limits();
  my $now = syscall $NUMBER{times}, 0;
  my $may_reuse = $is_busy && $now - $started_at < $BRIEF_TICKS && $pid && !$has_leftovers && !@exceeded;
  my $is_clean = $may_reuse && can_reuse_cgroups() || kill_remaining();
  # A success would promise that the output is whole.
  if (my $errno = finish_output($status)) {
    push @exceeded, "output=$errno";
    $status ||= 1;
  }
  $is_clean = 0 if $copier;
  # We ask systemd whether the host is shutting down, because a command that the shutdown has ended is lost, not failed
  # (docs/design/agents.md#restarts-and-shutdowns). The question takes longer than a brief command does. So we skip it
  # if a brief command has succeeded, and we have not been sent a signal ourselves. We skip it too for a command that
  # the agent is stopping: it knows whether a signal has affected the command (stop-effect.ts), unless we have been sent
  # one too, or the command is a container, which its engine stops.
  syscall $NUMBER{sigpending}, my $pending = $EMPTY_SET, 8;
  unlink "$request->{records}unaffected" if $pending ne $EMPTY_SET;
  my $is_unaffected = -l "$request->{records}unaffected";
  my $is_stopped = !$is_unaffected && -l "$request->{records}grace";
  my $is_calm = !$status && $pending eq $EMPTY_SET && $now - $started_at < $BRIEF_TICKS
    || $is_unaffected && !$request->{keeps_account};
  my @host_state = $is_calm || $is_stopped ? () : read_host_state();
  my $is_long = length $request->{sync_after_ms} && ($now - $started_at) * 10 > $request->{sync_after_ms};
  my $has_result = $is_long && $pid && !$is_stopped;
  # The next two steps can take many seconds. After a power cut in them, the command must not run again.
  record_result($request, join ' ', $status, $microseconds, $kib_max, @exceeded, @host_state) if $has_result;
  remove_temporary();
  # This comes after the question, or a shutdown that begins during the sync would turn the success into a loss.
  $is_clean = 0 if $has_result and not $status and not sync_file_systems($request);
  my $end = join ' ', $status, $microseconds, $kib_max, $is_clean ? 'clean' : (), @exceeded, @host_state;
  return $end;
}

# Returns false if the disk is full.
sub record_exit {
  my ($request, $end) = @_;
  # Only a full disk is worth a retry, and only for a command that has started. Another error means, for example, that
  # the agent has removed the sandbox.
  return symlink($end, "$request->{records}exit") || $! != $ENOSPC || !-l "$request->{records}started";
}

sub read_host_state {
  local %ENV = (PATH => $AGENT_PATH // '/usr/bin:/bin');
  local @SIG{@IGNORED} = map {'IGNORE'} @IGNORED;
  open my $answer, '-|', '/bin/sh', '-c', $HOST_STATE_SCRIPT or return;
  return split ' ', readline $answer;
}

sub start {
  my ($request) = @_;
  create_temporary($request);
  lock_temporary();
  open_outputs($request);
  create_cgroups($request);
  my $pid = fork // die "failed to fork a process: $!\n";
  if ($pid) {
    close_command_ends();
    return $pid;
  }
  connect_outputs();
  eval { become_command($request) };
  report_failure($@);
  exit 125;
}

sub create_temporary {
  my ($directory, $link, $owner) = @{ $_[0] }{qw(tmp tmp_link owner)};
  return unless length $directory;
  mkdir $directory, 0700 or die "$directory: $!\n";
  @temporary = $directory;
  chown +(split ' ', $owner)[0, 1], $directory if $owner;
  return unless length $link;
  symlink $directory, $link or die "$link: $!\n";
  push @temporary, $link;
}

# systemd-tmpfiles deletes old files in /tmp, but skips a locked directory.
sub lock_temporary {
  return unless @temporary and $temporary[0] =~ m{^/tmp/};
  flock $temporary_lock, $LOCK_SH_NB if open $temporary_lock, '<', $temporary[0];
}

# The command may have replaced its link with a directory.
sub remove_temporary {
  my ($directory, @link) = splice @temporary or return;
  undef $temporary_lock;
  my @replaced = grep { not unlink and lstat and -O _ } @link;
  my @left = grep { not rmdir } $directory, @replaced or return;
  # The command's variables must not affect a program that runs as the agent.
  local %ENV = (PATH => '/usr/bin:/bin');
  # The same steps as in ../host/remove-directories.ts.
  my $remove = 'rm -rf --one-file-system -- "$@"';
  system 'sh', '-c', "exec 2>/dev/null; $remove || [ $> = 0 ] || { chmod -Rf u+rwX -- \"\$@\"; $remove; }", 'sh', @left;
}

# Runs in the child, where each page of Perl's code and data costs a page fault. So the usual path avoids regular
# expressions, `split` and `open`, which together cost half as much as running /bin/true.
sub become_command {
  my ($request) = @_;
  syscall $NUMBER{setsid};
  attach_terminal($request->{redirects_output}) if $request->{terminal};
  my $uid = $request->{owner} && !$request->{keeps_account} ? leave_agent_account(split ' ', $request->{owner}) : undef;
  # A container's relay does not have the task's account.
  require_directories($uid, @{ $request->{checks} }) if @{ $request->{checks} } and not $request->{keeps_account};
  enter_directory($request, $uid);
  umask(length $request->{umask} ? oct $request->{umask} : 022);
  my $started = join ' ', $$, start_time(), $wrapper, $boot;
  call_on_file('write', '/proc/self/oom_score_adj', $O_WRONLY, $request->{oom_adjustment}) if $request->{oom_adjustment};
  set_limit(@$_) for @{ $request->{limits} };
  syscall $NUMBER{sigprocmask}, $SIG_SETMASK, $EMPTY_SET, 0, 8;
  join_cgroups();
  record_start($request, $started) unless @exec_args;
  enter_account($uid) if defined $uid;
  reply("started $started") unless @exec_args;
  connect_prelude();
  execute($request->{argv});
}

# While a launch hangs, as on a dead file system, the agent may give it up and remove its sandbox. That also removes the
# fence (the directory `started`), so the link can be created after all. We therefore check that the work directory
# still exists, or a command that the agent has given up would run.
sub record_start {
  my ($request, $started) = @_;
  symlink $started, "$request->{records}started" or die "$request->{records}started: $!\n";
  return if -d $request->{work};
  unlink "$request->{records}started";
  die "its sandbox was removed\n";
}

sub restore_signals {
  $SIG{$_} = 'DEFAULT' for @IGNORED;
}

sub execute {
  my ($argv) = @_;
  exec { $argv->[0] } @$argv;
  my $status = $! == $ENOENT ? 127 : 126;
  print STDERR "mesozoo: failed to execute $argv->[0]: $!\n";
  exit $status;
}

# Changes directory with the account's permissions, except into the sandbox, whose parents may be inaccessible to it.
sub enter_directory {
  my ($request, $uid) = @_;
  my $as_owner = defined $uid && $request->{directory} ne $request->{work};
  set_uids(-1, $uid, -1) if $as_owner;
  chdir $request->{directory} or die "the directory $request->{directory} does not exist or is not accessible\n";
  set_uids(-1, 0, -1) if $as_owner;
}

# Makes standard input the controlling terminal, so that Ctrl-C reaches the command, and sends both outputs there. A
# prelude that needs the copier's pipes does the latter itself.
sub attach_terminal {
  my ($keeps_pipes) = @_;
  ioctl STDIN, $TIOCSCTTY, 0 and ($keeps_pipes or open STDOUT, '>&', 0 and open STDERR, '>&', 0) or die "the terminal: $!\n";
}

# The start time is field 22. The wrapper's name has no space.
sub start_time {
  my ($stat, $at) = (call_on_file('read', '/proc/self/stat', $O_RDONLY, ' ' x 512) // die("/proc/self/stat: $!\n"), 0);
  $at = 1 + index $stat, ' ', $at for 1 .. 21;
  return substr $stat, $at, index($stat, ' ', $at) - $at;
}

# Reads into the buffer or writes it, and returns it. The descriptor stays open until the exec.
sub call_on_file {
  my ($call, $path, $mode, $buffer) = @_;
  my $descriptor = syscall $NUMBER{openat}, $AT_FDCWD, $path, $mode | $O_CLOEXEC;
  return $descriptor >= 0 && syscall($NUMBER{$call}, $descriptor, $buffer, length $buffer) > 0 ? $buffer : undef;
}

sub set_limit {
  my ($name, $resource, $value) = @_;
  my $soft_and_hard = pack 'QQ', $value, $value;
  syscall($NUMBER{prlimit}, 0, $resource + 0, $soft_and_hard, 0) == 0 or die "$name could not be set to $value: $!\n";
}

sub await_exit {
  my ($command) = @_;
  while (1) {
    my ($pid, $status) = reap(copy_brief_output() ? $WNOHANG : 0);
    exit 1 if $pid < 0;
    return shell_status($status) if $pid == $command;
  }
}

sub has_children {
  my $pid;
  do { ($pid) = reap($WNOHANG) } while $pid > 0;
  return $pid == 0;
}

# Reaps any child and adds its resource usage to the command's.
sub reap {
  my ($status, $usage) = (pack('i'), pack('l!18'));
  my $pid = syscall $NUMBER{wait4}, -1, $status, $_[0], $usage;
  my ($user_s, $user_us, $system_s, $system_us, $kib) = unpack 'l!5', $usage;
  $microseconds += ($user_s + $system_s) * 1_000_000 + $user_us + $system_us;
  $kib_max = $kib if $kib > $kib_max;
  return ($pid, unpack 'i', $status);
}

# As in the shell, a status of 128 + n means signal n.
sub shell_status {
  my $signal = $_[0] & 127;
  return $signal ? 128 + $signal : $_[0] >> 8;
}

# Returns whether all processes and the cgroups are gone.
sub kill_remaining {
  my ($waited, $seconds) = (0, 0.001);
  until (!has_children() and remove_cgroups()) {
    return 0 if $waited > $KILL_SECONDS;
    kill_descendants() unless kill_cgroups() and $waited == 0;
    pause($seconds);
    $waited += $seconds;
    $seconds *= 1.2;
  }
  return 1;
}

# Kills by process group, so that a concurrent fork cannot escape. The group of a child that has just exited still
# identifies its orphans.
sub kill_descendants {
  opendir my $processes, '/proc' or return;
  my (%children, %group_of);
  # Kill during the scan, youngest first: a process that keeps forking and exiting would be gone before the scan ends.
  for my $pid (reverse grep { /^\d/ and $_ != $copier } readdir $processes) {
    my ($parent, $group) = read_file("/proc/$pid/stat") =~ /.*\) \S (\d+) (\d+)/s or next;
    kill 'KILL', -$group if $parent == $wrapper and $group > 1;
    push @{ $children{$parent} }, $pid;
    $group_of{$pid} = $group;
  }
  my @found = $wrapper;
  while (@found = map { @{ delete $children{$_} // [] } } @found) {
    kill 'KILL', @found, map { -$_ } grep { $_ > 1 } @group_of{@found};
  }
}

sub read_file {
  open my $file, '<', $_[0] or return '';
  local $/;
  return scalar readline $file;
}

sub pause {
  select undef, undef, undef, $_[0];
}

sub report_failure {
  chomp(my $reason = shift);
  reply('failed ' . $reason =~ tr/\n/\0/r);
}

# Returns false if the agent is gone. The command starts even then.
sub reply {
  my $MSG_NOSIGNAL = 0x4000;
  send $agent, "$_[0]\n", $MSG_NOSIGNAL;
}
