# The little process that stands between the agent and a command. It lives outside of the agent's session, so it
# survives the agent, and writes down how the command ended, whoever is there to read it. Then it takes the next command.
# Why Perl, and without modules: docs/decisions/0033-wrappers-stay.md.
#
#   perl wrapper.pl launcher|wrapper BOOT NAME=NUMBER...
#
# BOOT is the id of this start of the machine; the numbers are those that differ between architectures. Descriptor 3 is a
# socket to the agent (wrapper.ts). A message is its length in ten bytes, then fields that each end in NUL. The answers
# are lines:
#   ready                            once, at the beginning
#   started PID TIME PARENT BOOT     TIME as in /proc/PID/stat
#   failed WHY                       instead of it; NUL stands for a line break
#   ended STATUS MICROSECONDS KIB    after either: processor time and greatest resident memory, as wait4(2) tells them;
#                                    then `clean` if nothing of it is left, and the limit that it has met (groups.pl)
#
# The same is noted in the run's directory, as symbolic links `started` and `exit`: a link is made whole or not at all,
# and only where the name is free. The agent makes a *directory* `started` to make sure that a run which has not come so
# far never will (runs.ts). The process that notes itself is the one that becomes the command, so none can run unnoted.
use strict;

my $role = shift;
my ($boot, @numbers) = @ARGV;
our %NUMBER = map { /(.*)=(.*)/ ? ($1, $2 + 0) : () } @numbers;
our $HERE = __FILE__ =~ s{/[^/]*$}{}r;
require "$HERE/$_" for qw(launcher.pl groups.pl inside.pl);

my ($ENOENT, $TIOCSCTTY, $PR_SET_CHILD_SUBREAPER, $WNOHANG) = (2, 0x540E, 36, 1);
my @IGNORED = qw(HUP INT TERM QUIT USR1 USR2);
# Commands that follow each other within this time are a series.
my $SERIES_SECONDS = 0.5;
# What outlasts SIGKILL so long waits for a device, or has changed its account.
my $KILL_SECONDS = 5;
my ($is_in_series, $microseconds, $kib_max, @temporary);

$SIG{$_} = 'IGNORE' for @IGNORED;
open our $agent, '+<&=', 3 or die "descriptor 3: $!\n";
my @inside = $role eq 'launcher' ? serve_agent() : ();

# Not "perl", for whoever kills his own scripts by that name.
$0 = 'mesozoo-wrapper';
my $wrapper = $$;
# A shell around it has set variables of its own.
%ENV = ();
# Whatever loses its parent becomes a child of the wrapper, in whichever session: so no child means nothing is left.
syscall $NUMBER{prctl}, $PR_SET_CHILD_SUBREAPER, 1, 0, 0, 0;
run_inside(@inside) if @inside;
answer('ready');
while (my $order = read_order()) {
  my $end = run($order);
  close STDOUT;
  close STDERR;
  answer("ended $end");
  last if $end !~ / clean/;
  $is_in_series = select(my $descriptor_3 = "\x08", undef, undef, $SERIES_SECONDS) > 0;
  remove_groups() and remove_parents() unless $is_in_series;
}
remove_groups() and remove_parents();

# Nothing when the agent is gone, also in the middle of it. Never more than one is read: the next may be another's.
sub read_message {
  sysread($agent, my $length, 10) == 10 or return;
  my $fields = '';
  sysread $agent, $fields, $length - length $fields, length $fields or return while length $fields < $length;
  return unpack '(Z*)*', $fields;
}

sub read_order {
  my %order;
  ( @order{qw(run work directory umask owner keeps_account terminal limits tmp tmp_link)},
    @order{qw(parents parent_settings group settings entrances)},
    my $count, my @rest
  ) = read_message() or return;
  $order{argv} = [splice @rest, 0, $count];
  # The environment stays from one command to the next: first come the names that go, then the pairs that differ.
  my $gone = shift @rest;
  delete @ENV{ splice @rest, 0, $gone };
  while (my ($name, $value) = splice @rest, 0, 2) { $ENV{$name} = $value }
  return \%order;
}

sub run {
  my ($order) = @_;
  my $begun = time;
  ($microseconds, $kib_max) = (0, 0);
  my $pid = eval { start($order) } or tell_failure($@);
  my $status = $pid ? await_end($pid) : 125;
  # A shell dies of SIGTERM at once, while the server that it started may still be saving.
  my $has_left_some;
  pause(0.02) while $has_left_some = has_children() and -l "$order->{run}/grace";
  my @met = limits_met();
  my $is_brief = $is_in_series && time - $begun <= 1;
  my $is_clean = $is_brief && $pid && !$has_left_some && !@met && can_keep_groups() || end_remains();
  remove_parents() unless $is_brief;
  remove_temporary();
  my $end = join ' ', $status, $microseconds, $kib_max, $is_clean ? 'clean' : (), @met;
  symlink $end, "$order->{run}/exit";
  return $end;
}

sub start {
  my ($order) = @_;
  open_outputs($order);
  make_temporary($order);
  make_groups($order);
  my $pid = fork // die "no process could be made: $!\n";
  return $pid if $pid;
  eval { become_command($order) };
  tell_failure($@);
  exit 125;
}

# The directory is given away last: its owner could put links in the place of these files.
sub open_outputs {
  my ($order) = @_;
  my $work = $order->{work};
  open STDOUT, '>>', "$work/stdout" or die "$work/stdout: $!\n";
  open STDERR, '>>', "$work/stderr" or die "$work/stderr: $!\n";
  my @owner = split ' ', $order->{owner} or return;
  chown(@owner[0, 1], \*STDOUT, \*STDERR, $work) == 3 or die "$work could not be given to its user: $!\n";
}

sub make_temporary {
  my ($directory, $link, $owner) = @{ $_[0] }{qw(tmp tmp_link owner)};
  return unless length $directory;
  mkdir $directory, 0700 or die "$directory: $!\n";
  @temporary = $directory;
  my @owner = (split ' ', $owner)[0, 1];
  chown @owner, $directory if $owner;
  return unless length $link;
  symlink $directory, $link or die "$link: $!\n";
  push @temporary, $link;
}

sub remove_temporary {
  my ($directory, @link) = splice @temporary or return;
  unlink @link;
  return if rmdir $directory;
  # The variables of the command are not for what runs as the agent.
  local %ENV = (PATH => '/usr/bin:/bin');
  open STDERR, '>', '/dev/null';
  # As ../remove-directories.ts.
  my @remove = (qw(rm -rf --one-file-system --), $directory);
  return if system(@remove) == 0 or $> == 0;
  system qw(chmod -Rf u+rwX --), $directory;
  system @remove;
}

# In the child, where each page of memory that is written has to be copied: only what cannot be done before.
sub become_command {
  my ($order) = @_;
  syscall $NUMBER{setsid};
  take_terminal() if $order->{terminal};
  my $uid = $order->{owner} && !$order->{keeps_account} ? take_groups(split ' ', $order->{owner}) : undef;
  enter_directory($order, $uid);
  umask oct $order->{umask} if length $order->{umask};
  my $started = join ' ', $$, start_time(), $wrapper, $boot;
  set_limit(split /:/) for split /,/, $order->{limits};
  heed_signals();
  enter_groups();
  symlink $started, "$order->{run}/started" or die "$order->{run}/started: $!\n" unless @inside;
  set_uids($uid, $uid, $uid) if defined $uid;
  answer("started $started") unless @inside;
  execute($order->{argv});
}

sub heed_signals {
  $SIG{$_} = 'DEFAULT' for @IGNORED;
}

sub execute {
  my ($argv) = @_;
  exec { $argv->[0] } @$argv;
  my $status = $! == $ENOENT ? 127 : 126;
  print STDERR "mesozoo: failed to execute $argv->[0]: $!\n";
  exit $status;
}

# Of the account; gives its uid.
sub take_groups {
  my ($uid, $gid, @groups) = map { $_ + 0 } @_;
  my $list = pack 'I*', @groups;
  syscall($NUMBER{setgroups}, scalar @groups, $list) == 0 and syscall($NUMBER{setresgid}, $gid, $gid, $gid) == 0
    or die "the groups of its account could not be set: $!\n";
  return $uid;
}

sub set_uids {
  syscall($NUMBER{setresuid}, @_) == 0 or die "its account could not be taken: $!\n";
}

# With the rights of its account, unless it is its sandbox: that may lie below a closed directory.
sub enter_directory {
  my ($order, $uid) = @_;
  my $as_owner = defined $uid && $order->{directory} ne $order->{work};
  set_uids(-1, $uid, -1) if $as_owner;
  chdir $order->{directory} or die "the directory $order->{directory} is not there, or may not be entered\n";
  set_uids(-1, 0, -1) if $as_owner;
}

# The standard input becomes the terminal of the session, so that Ctrl-C there reaches it, and its outputs.
sub take_terminal {
  ioctl STDIN, $TIOCSCTTY, 0 and open STDOUT, '>&', 0 and open STDERR, '>&', 0 or die "the terminal: $!\n";
}

sub start_time {
  open my $file, '<:unix', '/proc/self/stat' or die "/proc/self/stat: $!\n";
  sysread $file, my $stat, 1024;
  return $stat =~ /\)(?: \S+){19} (\d+)/ ? $1 : die "/proc/self/stat is not understood\n";
}

sub set_limit {
  my ($name, $resource, $value) = @_;
  my $soft_and_hard = pack 'QQ', $value, $value;
  syscall($NUMBER{prlimit}, 0, $resource + 0, $soft_and_hard, 0) == 0 or die "$name could not be set to $value: $!\n";
}

sub await_end {
  my ($command) = @_;
  while (1) {
    my ($pid, $status) = reap(0);
    exit 1 if $pid < 0;
    return shell_status($status) if $pid == $command;
  }
}

sub has_children {
  my $pid;
  do { ($pid) = reap($WNOHANG) } while $pid > 0;
  return $pid == 0;
}

# Any child; what it has used counts for the command.
sub reap {
  my ($status, $usage) = (pack('i'), pack('l!18'));
  my $pid = syscall $NUMBER{wait4}, -1, $status, $_[0], $usage;
  my ($user_s, $user_us, $system_s, $system_us, $kib) = unpack 'l!5', $usage;
  $microseconds += ($user_s + $system_s) * 1_000_000 + $user_us + $system_us;
  $kib_max = $kib if $kib > $kib_max;
  return ($pid, unpack 'i', $status);
}

# As in every shell a status of 128 + n stands for signal n.
sub shell_status {
  my $signal = $_[0] & 127;
  return $signal ? 128 + $signal : $_[0] >> 8;
}

# Says whether all is gone, with the groups.
sub end_remains {
  my ($waited, $seconds) = (0, 0.001);
  until (!has_children() and remove_groups()) {
    return 0 if $waited > $KILL_SECONDS;
    kill_descendants() unless kill_groups() and $waited == 0;
    pause($seconds);
    $waited += $seconds;
    $seconds *= 1.2;
  }
  return 1;
}

# By process group, which no fork escapes; that of a child that has just ended still names those it has left.
sub kill_descendants {
  opendir my $processes, '/proc' or return;
  my (%children, %group_of);
  # The youngest first and at once: what forks and ends again and again is gone before all are read.
  for my $pid (reverse grep {/^\d/} readdir $processes) {
    my ($parent, $group) = content_of("/proc/$pid/stat") =~ /.*\) \S (\d+) (\d+)/s or next;
    kill 'KILL', -$group if $parent == $wrapper and $group > 1;
    push @{ $children{$parent} }, $pid;
    $group_of{$pid} = $group;
  }
  my @found = $wrapper;
  while (@found = map { @{ delete $children{$_} // [] } } @found) {
    kill 'KILL', @found, map { -$_ } grep { $_ > 1 } @group_of{@found};
  }
}

sub content_of {
  open my $file, '<', $_[0] or return '';
  local $/;
  return scalar readline $file;
}

sub pause {
  select undef, undef, undef, $_[0];
}

sub tell_failure {
  chomp(my $why = shift);
  answer('failed ' . $why =~ tr/\n/\0/r);
}

# The agent may be gone: the command is started all the same.
sub answer {
  my $MSG_NOSIGNAL = 0x4000;
  send $agent, "$_[0]\n", $MSG_NOSIGNAL;
}
