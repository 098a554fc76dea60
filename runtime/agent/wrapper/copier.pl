# Part of wrapper.pl: the *copier*, which takes over the pipes of a command that is not brief (output.pl). It has the
# command's account, stays outside its cgroups, so that a kill loses no output, and survives the wrapper.
use strict;
our (%NUMBER, $agent);

my ($ENOSPC, $EDQUOT, $RLIMIT_FSIZE) = (28, 122, 1);
my ($F_SETPIPE_SZ, $F_GETPIPE_SZ, $O_WRONLY, $O_APPEND) = (1031, 1032, 1, 02000);
# Only a pipe that fills up is enlarged, because an ordinary account has a budget for all its pipes.
my ($PIPE_BYTES, $LARGE_PIPE_BYTES) = (1 << 16, 1 << 18);
my ($NAP_MIN_SECONDS, $NAP_MAX_SECONDS) = (0.0001, 0.004);
my ($FULL_DISK_SECONDS, $RETRY_SECONDS) = (60, 0.2);
# A stream has `file`, the `pipe` while that is open, its `capacity`, and the `pending` bytes between the two.
# `$control` connects us to the wrapper. Its one message is the command's status.
my (@streams, $request, $control, $status, $error);

# Returns the errno of the first write that has failed for good, or 0. The streams have descriptors.
sub run_copier {
  ($request, $control, my $prelude, @streams) = @_;
  $0 = 'mesozoo-copier';
  # stream.sh kills its process group when the wrapper is gone.
  setpgrp;
  close $_ for $agent, *STDIN;
  $SIG{$_} = 'IGNORE' for qw(PIPE XFSZ);
  set_limit(@$_) for grep { $_->[1] == $RLIMIT_FSIZE } @{ $request->{limits} };
  # Quotas apply to the effective account. The real one stays, so that the command cannot signal us.
  set_uids(-1, leave_agent_account(split ' ', $request->{owner}), -1) if $request->{owner};
  $error = 0;
  open_handles($_) for @streams;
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

sub open_handles {
  my ($stream) = @_;
  my ($file, $pipe) = delete @$stream{qw(file pipe)};
  open $stream->{file}, '>>&=:unix', $file or die;
  open $stream->{pipe}, '<&=:unix', $pipe or die if $pipe;
}

sub list_open_streams { grep { $_->{pipe} } @streams }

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
sub write_stream {
  my ($stream) = @_;
  while (length $stream->{pending}) {
    my $count = syswrite $stream->{file}, $stream->{pending} or return 0;
    if ($count == length $stream->{pending}) { $stream->{pending} = '' }
    else { substr $stream->{pending}, 0, $count, '' }
  }
  return 1;
}

sub close_stream {
  my ($stream) = @_;
  delete $stream->{pipe};
  $stream->{pending} = '';
}

# A full disk blocks the command for a while. After that, or any other error, its next write fails. A service's log
# loses the bytes instead.
sub flush_stream {
  my ($stream) = @_;
  for (my $waited_seconds = 0; not write_stream($stream); $waited_seconds += $RETRY_SECONDS) {
    my $errno = $! + 0;
    return $stream->{pending} = '' if $request->{is_log};
    if ($status or $waited_seconds >= $FULL_DISK_SECONDS or $errno != $ENOSPC && $errno != $EDQUOT) {
      $error ||= $errno;
      return close_stream($stream);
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
