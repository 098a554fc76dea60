# Part of wrapper.pl: copies a command's stdout and stderr from pipes to their files
# (docs/design/agents.md#output-and-disk-space). A command that held the files itself would truncate them whenever it
# opened /dev/stdout or /dev/stderr.
#
# The wrapper copies the output of a brief command itself. For any other it starts the *copier*, a process with the
# command's account that stays outside its cgroups, so that a kill loses no output, and that survives the wrapper.
use strict;
our (%NUMBER, $agent);

my ($EIO, $ENOSPC, $EDQUOT, $RLIMIT_FSIZE) = (5, 28, 122, 1);
my ($F_SETFL, $F_SETPIPE_SZ, $F_GETPIPE_SZ, $O_WRONLY, $O_APPEND, $O_NONBLOCK) = (4, 1031, 1032, 1, 02000, 04000);
my ($AF_UNIX, $SOCK_STREAM, $MSG_NOSIGNAL, $WCLONE) = (1, 1, 0x4000, 0x80000000);
# The copier takes over after this many rounds, or when a pipe's worth has been copied.
my ($BRIEF_ROUNDS, $ROUND_SECONDS) = (16, 0.015);
# Only a pipe that fills up is enlarged, because an ordinary account has a budget for all its pipes.
my ($PIPE_BYTES, $LARGE_PIPE_BYTES) = (1 << 16, 1 << 18);
my ($NAP_MIN_SECONDS, $NAP_MAX_SECONDS) = (0.0001, 0.004);
my ($FULL_DISK_SECONDS, $RETRY_SECONDS) = (60, 0.2);
# How long the end of a command waits for a file system that hangs.
my ($SUCCESS_WAIT_SECONDS, $FAILURE_WAIT_SECONDS) = (600, 10);
# A stream has `file`, the `pipe` while that is open, its `capacity`, and the `pending` bytes between the two.
my (@streams, @command_ends, $prelude_end, $request, $rounds, $copied_bytes, $error);
# `$control` connects wrapper and copier. Its one message is the command's status, which the copier keeps in `$status`.
my ($control, $status);
our $copier;

# Changes the owner of the directory last, because the owner could replace these files with links.
sub open_outputs {
  ($request) = @_;
  ($rounds, $copied_bytes, $error) = (0, 0, 0);
  my ($work, @files) = $request->{work};
  open $files[@files], '>>:unix', "$work/$_" or die "$work/$_: $!\n" for qw(stdout stderr);
  @streams = map { { file => $_, pending => '' } } @files;
  if (my @owner = split ' ', $request->{owner}) {
    chown(@owner[0, 1], @files, $work) == 3 or die "$work could not be given to its user: $!\n";
  }
  # A terminal or a container stands between these commands and the sandbox's files already.
  return @command_ends = @files if $request->{keeps_account} or $request->{terminal} and not $request->{redirects_output};
  for my $stream (@streams) {
    pipe $stream->{pipe}, $command_ends[@command_ends] or die "failed to create a pipe: $!\n";
    fcntl $stream->{pipe}, $F_SETFL, $O_NONBLOCK;
  }
  # The command may change its account. Only who may inspect one of its processes can reach the pipes.
  chmod 0666, @command_ends;
  return unless $request->{redirects_output};
  socketpair my $copier_end, $prelude_end, $AF_UNIX, $SOCK_STREAM, 0 or die "failed to create a socket: $!\n";
  start_copier($copier_end) or die "failed to fork a process: $!\n";
}

# Call in the child.
sub connect_outputs {
  syscall $NUMBER{dup3}, fileno $command_ends[$_ - 1], $_, 0 for 1 .. @command_ends;
}

# Call in the child, after its last reply: the socket to the copier replaces that to the agent.
sub connect_prelude {
  syscall $NUMBER{dup3}, fileno $prelude_end, 3, 0 if $prelude_end;
}

sub close_command_ends {
  ($prelude_end, @command_ends) = ();
}

sub get_stdout_file { $streams[0]{file} }

sub list_open_streams { grep { $_->{pipe} } @streams }

# Waits briefly for output, and copies it. Returns false at once if the wrapper has nothing to copy any more.
sub copy_brief_output {
  my @open = list_open_streams();
  my $is_blocked = grep { length $_->{pending} } @streams;
  return 0 unless @open or $is_blocked;
  # At a limit on processes, we go on copying, and try again in the next round.
  return 0 if ($is_blocked or ++$rounds > $BRIEF_ROUNDS or $copied_bytes >= $PIPE_BYTES) and start_copier();
  pause($RETRY_SECONDS) if $is_blocked;
  select my $readable = fd_set(map { $_->{pipe} } @open), undef, undef, $ROUND_SECONDS;
  $copied_bytes += read_pipe($_) for grep { vec $readable, fileno $_->{pipe}, 1 } @open;
  write_pending($_) for @streams;
  return 1;
}

# Call when the command's processes are gone. Returns 0 when all their output is in its files, or else an errno. Does
# not wait for the pipes to close, because the command may have passed them to a process that is not its own.
sub finish_output {
  my ($command_status) = @_;
  close_command_ends();
  for my $stream (@streams) {
    if (write_pending($stream)) {
      read_pipe($stream) if $stream->{pipe};
      next if write_pending($stream);
    }
    my $errno = $! + 0;
    start_copier() or return $request->{is_log} ? 0 : $errno;
    last;
  }
  return 0 unless $copier;
  send $control, $command_status, $MSG_NOSIGNAL;
  my $seconds = $command_status ? $FAILURE_WAIT_SECONDS : $SUCCESS_WAIT_SECONDS;
  my $has_exited = select(my $closed = fd_set($control), undef, undef, $seconds) > 0;
  undef $control;
  # `$copier` stays set then, and the wrapper is not reused.
  if (not $has_exited) {
    kill 'KILL', $copier;
    return $EIO;
  }
  syscall $NUMBER{wait4}, $copier, my $result = pack('i'), $WCLONE, 0;
  undef $copier;
  $result = unpack 'i', $result;
  return $request->{is_log} ? 0 : $result & 127 ? $EIO : $result >> 8;
}

sub close_outputs {
  @streams = ();
}

# Reads all that the pipe holds, and returns the number of pending bytes. The command can change the pipe's size, and
# with O_DIRECT each read returns only one write.
sub read_pipe {
  my ($stream) = @_;
  my ($pipe, $pending) = ($stream->{pipe}, \$stream->{pending});
  $stream->{capacity} = fcntl $pipe, $F_GETPIPE_SZ, 0;
  while ((my $room = $stream->{capacity} - length $$pending) > 0) {
    my $count = sysread($pipe, $$pending, $room, length $$pending) // last;
    next if $count;
    delete $stream->{pipe};
    last;
  }
  return length $$pending;
}

# Returns false if bytes remain, and then sets `$!`.
sub write_pending {
  my ($stream) = @_;
  while (length $stream->{pending}) {
    my $count = syswrite $stream->{file}, $stream->{pending} or return 0;
    if ($count == length $stream->{pending}) { $stream->{pending} = '' }
    else { substr $stream->{pending}, 0, $count, '' }
  }
  return 1;
}

# The copier is a child without an exit signal, which wait4(2) ignores unless asked. So a wrapper without other children
# still knows that nothing of the command remains.
sub start_copier {
  my ($prelude) = @_;
  socketpair my $wrapper_end, my $copier_end, $AF_UNIX, $SOCK_STREAM, 0 or return 0;
  my $pid = syscall $NUMBER{clone}, 0, 0, 0, 0, 0;
  return 0 if $pid < 0;
  if ($pid == 0) {
    close $wrapper_end;
    $control = $copier_end;
    exit(eval { run_copier($prelude) } // $EIO);
  }
  ($copier, $control) = ($pid, $wrapper_end);
  close_pipe($_) for @streams;
  return 1;
}

sub close_pipe {
  my ($stream) = @_;
  delete $stream->{pipe};
  $stream->{pending} = '';
}

# Returns the errno of the first write that has failed for good, or 0.
sub run_copier {
  my ($prelude) = @_;
  $0 = 'mesozoo-copier';
  # stream.sh kills its process group when the wrapper is gone.
  setpgrp;
  close $_ for $agent, *STDIN;
  close_command_ends();
  $SIG{$_} = 'IGNORE' for qw(PIPE XFSZ);
  set_limit(@$_) for grep { $_->[1] == $RLIMIT_FSIZE } @{ $request->{limits} };
  # Quotas apply to the effective account. The real one stays, so that the command cannot signal us.
  set_uids(-1, leave_agent_account(split ' ', $request->{owner}), -1) if $request->{owner};
  flush_stream($_) for @streams;
  my $nap_seconds = 0;
  while (not defined $status and my @open = list_open_streams()) {
    my $readable = fd_set(grep {$_} $control, $prelude, map { $_->{pipe} } @open);
    my $count = select $readable, undef, undef, $nap_seconds ? $NAP_MAX_SECONDS : undef;
    my $fullness = 0;
    for my $stream (grep { $count > 0 and vec $readable, fileno $_->{pipe}, 1 } @open) {
      my $share = copy_chunk($stream) / $stream->{capacity};
      $fullness = $share if $share > $fullness;
    }
    undef $prelude if $prelude and vec $readable, fileno $prelude, 1 and not redirect_stream($prelude);
    read_status() if $control and vec $readable, fileno $control, 1;
    $nap_seconds = $count > 0 ? choose_nap($nap_seconds, $fullness) : 0;
    pause($nap_seconds) if $nap_seconds > $NAP_MIN_SECONDS;
  }
  copy_chunk($_) for list_open_streams();
  # NFS reports a failed write only now.
  close $_->{file} or $error ||= $! + 0 for @streams;
  return $error;
}

# Waking us costs a writer more than its write. So while output keeps coming, we sleep between rounds, for as long as
# the pipes stay far from full.
sub choose_nap {
  my ($seconds, $fullness) = @_;
  return $seconds / 4 if $fullness > 1 / 2;
  return $seconds if $fullness > 1 / 8;
  return $seconds * 2 < $NAP_MAX_SECONDS ? $seconds * 2 || $NAP_MIN_SECONDS / 8 : $NAP_MAX_SECONDS;
}

# Without a status, the wrapper was killed, and we go on until the pipes close.
sub read_status {
  my $text;
  if (sysread $control, $text, 3) { $status = $text }
  else { undef $control }
}

# Copies all that is in the pipe, and returns the number of bytes.
sub copy_chunk {
  my ($stream) = @_;
  my $count = read_pipe($stream);
  fcntl $stream->{pipe}, $F_SETPIPE_SZ, $LARGE_PIPE_BYTES
    if $stream->{pipe} and $count > $PIPE_BYTES / 4 and $stream->{capacity} < $LARGE_PIPE_BYTES;
  flush_stream($stream);
  return $count;
}

# A full disk blocks the command for a while. After that, or any other error, its next write fails. A service's log
# loses the bytes instead.
sub flush_stream {
  my ($stream) = @_;
  for (my $waited_seconds = 0; not write_pending($stream); $waited_seconds += $RETRY_SECONDS) {
    my $errno = $! + 0;
    return $stream->{pending} = '' if $request->{is_log};
    if ($status or $waited_seconds >= $FULL_DISK_SECONDS or $errno != $ENOSPC && $errno != $EDQUOT) {
      $error ||= $errno;
      return close_pipe($stream);
    }
    read_status() if select(my $readable = fd_set($control // ()), undef, undef, $RETRY_SECONDS) > 0;
  }
}

# The prelude (actors/agent/launch/prelude.ts) has opened a user's file as its descriptor 4, and sends `STREAM PID`.
# Returns false when it has no more to say, or if the file cannot be opened.
sub redirect_stream {
  my ($prelude) = @_;
  sysread $prelude, my $line, 32;
  my ($number, $pid) = $line =~ /^([12]) (\d+)$/ or return 0;
  my $stream = $streams[$number - 1];
  copy_chunk($stream) if $stream->{pipe};
  sysopen my $file, "/proc/$pid/fd/4", $O_WRONLY | $O_APPEND or return !close $prelude;
  $stream->{file} = $file;
  return syswrite $prelude, "\n";
}

1;
