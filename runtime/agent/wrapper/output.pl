# Part of wrapper.pl: copies a command's stdout and stderr from pipes to their files
# (docs/design/agents.md#output-and-disk-space). A command that held the files itself would truncate them whenever it
# opened /dev/stdout or /dev/stderr.
#
# The wrapper copies the output of a brief command itself, and leaves that of any other to a copier (copier.pl). It uses
# descriptors instead of Perl's handles, because after a fork each page that it writes to costs a page fault.
use strict;
our %NUMBER;

my ($EIO, $AT_FDCWD, $F_SETFL, $F_GETPIPE_SZ) = (5, -100, 4, 1032);
my ($O_WRONLY, $O_CREAT, $O_APPEND, $O_NONBLOCK, $O_CLOEXEC) = (1, 0100, 02000, 04000, 0x80000);
my ($AF_UNIX, $SOCK_STREAM, $MSG_NOSIGNAL, $WCLONE) = (1, 1, 0x4000, 0x80000000);
# The copier takes over after this many rounds, or when a pipe's worth has been copied.
my ($BRIEF_ROUNDS, $ROUND_SECONDS, $PIPE_BYTES, $RETRY_SECONDS) = (16, 0.015, 1 << 16, 0.2);
# How long the end of a command waits for a file system that hangs.
my ($SUCCESS_WAIT_SECONDS, $FAILURE_WAIT_SECONDS) = (600, 10);
my @STREAMS = qw(stdout stderr);
# The descriptors of each stream. A pipe is undefined once it is closed. `@pending` has what a file has refused.
my (@files, @pipes, @command_ends, @pending);
my ($request, $rounds, $copied_bytes, $open_pipes, $write_errno, $prelude_end, $control);
my ($buffer, $pair) = ("\0" x $PIPE_BYTES, pack 'ii');
our $copier;

# Changes the owner of the directory last, because the owner could replace these files with links.
sub open_outputs {
  ($request, $rounds, $copied_bytes, $open_pipes) = ($_[0], 0, 0, '');
  for (@STREAMS) {
    my $path = "$request->{work}/$_";
    my $file = syscall $NUMBER{openat}, $AT_FDCWD, $path, $O_WRONLY | $O_CREAT | $O_APPEND | $O_CLOEXEC, 0666;
    $file >= 0 ? push @files, $file : die "$path: $!\n";
  }
  give_outputs(split ' ', $request->{owner}) if $request->{owner};
  # A terminal or a container stands between these commands and the sandbox's files already.
  return if $request->{keeps_account} or $request->{terminal} and not $request->{redirects_output};
  for (0, 1) {
    syscall($NUMBER{pipe2}, $pair, $O_CLOEXEC) == 0 or die "failed to create a pipe: $!\n";
    ($pipes[$_], $command_ends[$_]) = unpack 'ii', $pair;
    vec($open_pipes, $pipes[$_], 1) = 1;
    syscall $NUMBER{fcntl}, $pipes[$_], $F_SETFL, $O_NONBLOCK;
    # The command may change its account. Only who may inspect one of its processes can reach the pipes.
    syscall $NUMBER{fchmod}, $pipes[$_], 0666;
  }
  return unless $request->{redirects_output};
  socketpair my $copier_end, $prelude_end, $AF_UNIX, $SOCK_STREAM, 0 or die "failed to create a socket: $!\n";
  start_copier($copier_end) or die "failed to fork a process: $!\n";
}

sub give_outputs {
  my ($uid, $gid) = @_;
  my $has_failed = grep { syscall $NUMBER{fchown}, $_, $uid + 0, $gid + 0 } @files;
  die "$request->{work} could not be given to its user: $!\n" if $has_failed or not chown $uid, $gid, $request->{work};
}

# Call in the child.
sub connect_outputs {
  syscall $NUMBER{dup3}, $command_ends[0] // $files[0], 1, 0;
  syscall $NUMBER{dup3}, $command_ends[1] // $files[1], 2, 0;
}

# Call in the child, after its last reply: the socket to the copier replaces that to the agent.
sub connect_prelude {
  syscall $NUMBER{dup3}, fileno $prelude_end, 3, 0 if $prelude_end;
}

sub close_command_ends {
  syscall $NUMBER{close}, pop @command_ends while @command_ends;
  undef $prelude_end;
}

sub get_stdout_file { $files[0] }

# Waits briefly for output, and copies it. Returns false at once if the wrapper has nothing to copy any more.
sub copy_brief_output {
  return 0 unless $pipes[0] or $pipes[1] or @pending;
  # At a limit on processes, we go on copying, and try again in the next round.
  return 0 if (@pending or ++$rounds > $BRIEF_ROUNDS or $copied_bytes >= $PIPE_BYTES) and start_copier();
  if (@pending) { write_pending() or pause($RETRY_SECONDS) }
  elsif (select(my $readable = $open_pipes, undef, undef, $ROUND_SECONDS) > 0) {
    $pipes[$_] and vec $readable, $pipes[$_], 1 and copy_once($_) for 0, 1;
  }
  return 1;
}

# Returns the number of bytes that it has copied. Returns 0 if the pipe is empty or closed, or bytes are pending.
sub copy_once {
  my ($stream) = @_;
  return 0 if @pending;
  my $count = syscall $NUMBER{read}, $pipes[$stream], $buffer, $PIPE_BYTES;
  close_pipe($stream) if $count == 0;
  return 0 if $count <= 0;
  $copied_bytes += $count;
  my $written = syscall $NUMBER{write}, $files[$stream], $buffer, $count;
  return $count if $written == $count;
  $written = 0 if $written < 0;
  $pending[$stream] = substr $buffer, $written, $count - $written;
  return write_pending() ? $count : 0;
}

# Returns false if bytes remain, and then sets `$write_errno`.
sub write_pending {
  for my $stream (0, 1) {
    while (length $pending[$stream]) {
      my $count = syscall $NUMBER{write}, $files[$stream], $pending[$stream], length $pending[$stream];
      return !($write_errno = $! + 0 || $EIO) if $count <= 0;
      substr $pending[$stream], 0, $count, '';
    }
  }
  @pending = ();
  return 1;
}

# Copies what the pipes hold now. The command can change their size, and with O_DIRECT each read returns only one write.
sub drain_pipes {
  return unless write_pending();
  for my $stream (grep { $pipes[$_] } 0, 1) {
    my $end_bytes = $copied_bytes + syscall $NUMBER{fcntl}, $pipes[$stream], $F_GETPIPE_SZ;
    1 while $copied_bytes < $end_bytes and copy_once($stream);
  }
}

# Call when the command's processes are gone. Returns 0 when all their output is in its files, or else an errno. Does
# not wait for the pipes to close, because the command may have passed them to a process that is not its own.
sub finish_output {
  my ($command_status) = @_;
  close_command_ends() if @command_ends;
  drain_pipes() if $pipes[0] or $pipes[1] or @pending;
  return $request->{is_log} ? 0 : $write_errno if @pending and not start_copier();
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
  close_pipes() if $pipes[0] or $pipes[1] or @pending;
  syscall $NUMBER{close}, pop @files while @files;
}

sub close_pipes {
  $pipes[$_] and close_pipe($_) for 0, 1;
  @pending = ();
}

sub close_pipe {
  syscall $NUMBER{close}, $pipes[$_[0]];
  vec($open_pipes, $pipes[$_[0]], 1) = 0;
  undef $pipes[$_[0]];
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
    close_command_ends();
    my @streams = map { { file => $files[$_], pipe => $pipes[$_], pending => $pending[$_] // '' } } 0, 1;
    exit(eval { run_copier($request, $copier_end, $prelude, @streams) } // $EIO);
  }
  ($copier, $control) = ($pid, $wrapper_end);
  close_pipes();
  return 1;
}

1;
