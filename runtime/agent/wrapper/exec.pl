# Part of wrapper.pl: runs an exec command inside a running task. Unlike a task, it leaves nothing on disk, and is killed
# with all its descendants as soon as the agent closes the socket or dies. ../processes/exec.ts is the client.
#
# After the request, the agent sends input, `end`, `kill`, `size ROWS COLUMNS` and `signal NAME`. Input is
# `bytes COUNT` and then these bytes, or `input HEX` from an agent of release 1.5 after a rollback; the next follows only
# after `t`. Each reply is a letter, a 32-bit length, and that many bytes:
#   o, e   output on stdout, on stderr
#   t      the input was consumed
#   x, f   the final reply: the exit status, or why the command could not be started
#
# A command with an ID is resumable: only `kill` or the task's end kills it. Without an agent, the wrapper waits at the
# socket `execs/ID` of the task's run. The first message there has the client's offsets in stdin, stdout and stderr.
# The wrapper is outside the task's limits, so only a number of them, the task's slots, may keep output and wait.
use strict;
our (%NUMBER, $agent);

my ($EAGAIN, $F_SETFL, $O_NONBLOCK, $MSG_DONTWAIT, $WNOHANG) = (11, 4, 04000, 0x40, 1);
my ($CHUNK_BYTES, $FINAL_CHUNKS_MAX) = (65536, 64);
# SIGCHLD interrupts select, unless it arrives just before the call; this timeout covers that race.
my $POLL_SECONDS = 0.2;
my $START_SECONDS = 5;
my ($NOTICE_PAUSES_MAX, $NOTICE_PAUSE_SECONDS) = (300, 0.01);
my ($stdin, $pty_master, %outputs, $input, $replies);
my ($AF_UNIX, $SOCK_STREAM, $BACKLOG, $LOCK_EX_NB) = (1, 1, 128, 6);
# More than can be on its way to the client: a channel's window, and the buffers of the socket and the agent.
my $REPLAY_BYTES = 4 << 20;
# `%offset` counts the bytes of each stream (i, o, e) that have passed, and `%recent` has the last ones of the outputs.
my ($listener, $slot, $is_killed, $records, $socket_path, %offset, %recent, $repeated_input_bytes);

# `$streams` is `none`, `pipes` or `terminal`.
sub run_exec {
  my ($id, $slots, $streams, @terminal) = @_;
  my $request = read_request() or exit;
  $SIG{$_} = sub { } for qw(CHLD PIPE);
  my ($pid, $error_reader) = eval {
    listen_for_agents($request, $id, $slots) if length $id;
    start_exec($request, $streams, @terminal);
  };
  my $reason = $@;
  my $status = $pid && relay_until_exit($pid, $error_reader);
  kill_remaining();
  for my $letter (keys %outputs) { read_output($letter) or last for 1 .. $FINAL_CHUNKS_MAX }
  sysread $error_reader, $reason, 1024 if $pid;
  $SIG{CHLD} = 'DEFAULT';
  do {
    queue_reply(length $reason ? (f => $reason) : (x => $status));
    send $agent, $replies, 0;
    # Let the agent close first: writing input to a closed socket would discard the replies that it has not read yet.
    while (my ($kind, $count) = read_message()) {
      $is_killed = 1 if $kind eq 'kill';
      read_bytes($count) if $kind eq 'bytes';
    }
  } while await_agent();
  # The agent starts a resumable command if it finds no socket for its ID. So we leave the dead socket for a client that
  # may return, or its command would run twice. None returns after `kill` or the task's end.
  unlink $socket_path if $socket_path and ($is_killed or -l "${records}exit");
  exit;
}

sub listen_for_agents {
  my ($request, $id, $slots) = @_;
  $records = $request->{records};
  mkdir "${records}execs", 0700;
  my $socket;
  # The whole path may be too long for the address of a socket.
  chdir "${records}execs" and socket $socket, $AF_UNIX, $SOCK_STREAM, 0 and bind $socket, pack 'S Z*', $AF_UNIX, $id
    and listen $socket, $BACKLOG or die "${records}execs: $!\n";
  $socket_path = "${records}execs/$id";
  # If all slots are taken, `$listener` stays unset. The command then runs, but ends when its agent disconnects.
  for my $number (1 .. $slots) {
    open $slot, '>>', "slot.$number" or die "${records}execs: $!\n";
    return $listener = $socket if flock $slot, $LOCK_EX_NB;
  }
}

# Returns whether the command goes on with a new agent. Meanwhile it blocks once its output has filled a pipe.
sub await_agent {
  while ($listener and not $is_killed and -S $socket_path and not -l "${records}exit") {
    select(my $readable = fd_set($listener), undef, undef, $POLL_SECONDS) > 0 or next;
    accept $agent, $listener or next;
    my %wanted;
    (@wanted{qw(i o e)} = read_message()) or next;
    # The client has missed what was on its way when the agent went. We send that output again from `%recent`, and skip
    # the input that it repeats. If its offsets are ahead of ours or too far behind, the command cannot go on.
    ($input, $replies, $repeated_input_bytes) = ('', '', $offset{i} - $wanted{i});
    my %missing = map { $_, $offset{$_} - $wanted{$_} } qw(o e);
    last if $repeated_input_bytes < 0 or grep { $missing{$_} < 0 or $missing{$_} > length $recent{$_} } qw(o e);
    for my $letter (grep { $missing{$_} } qw(o e)) {
      queue_reply($letter, $_) for unpack "(a$CHUNK_BYTES)*", substr $recent{$letter}, -$missing{$letter};
    }
    return 1;
  }
  undef $listener;
  return 0;
}

sub start_exec {
  my ($request, $streams, @terminal) = @_;
  my @child_ends;
  create_cgroups($request);
  if ($streams eq 'terminal') {
    ($pty_master, $child_ends[0]) = open_terminal(@terminal);
    $stdin = $outputs{o} = $pty_master;
  } elsif ($streams eq 'pipes') {
    pipe $child_ends[0], $stdin and pipe $outputs{o}, $child_ends[1] and pipe $outputs{e}, $child_ends[2] or die "failed to create a pipe: $!\n";
    # Otherwise another account could not open /dev/stdout.
    chown +(split ' ', $request->{owner})[0, 1], @child_ends if $request->{owner};
  }
  pipe my $error_reader, my $error_writer or die "failed to create a pipe: $!\n";
  fcntl $_, $F_SETFL, $O_NONBLOCK for $error_reader, $stdin // (), values %outputs;
  my $pid = fork // die "failed to fork a process: $!\n";
  return ($pid, $error_reader) if $pid;
  open STDIN, '<&', $child_ends[0] if $child_ends[0];
  open STDOUT, '>&', $child_ends[1] and open STDERR, '>&', $child_ends[2] if $child_ends[1];
  eval { become_command($request) };
  syswrite $error_writer, $@;
  exit 125;
}

# Returns the exit status. Never blocks on one side alone, and reads no output until the previous chunk is sent.
sub relay_until_exit {
  my ($command, $error_reader) = @_;
  while (1) {
    my ($pid, $status) = reap($WNOHANG);
    return shell_status($status) if $pid == $command;
    next if $pid > 0;
    my $readable = fd_set($agent, length $replies ? () : values %outputs);
    my $writable = fd_set(length $replies ? $agent : (), length $input ? $stdin : ());
    select($readable, $writable, undef, $POLL_SECONDS) > 0 or next;
    handle_message($command, $error_reader) or return announce_kill($command) if vec $readable, fileno $agent, 1;
    pass_input() if length $input;
    read_output($_) for length $replies ? () : keys %outputs;
    substr $replies, 0, send($agent, $replies, $MSG_DONTWAIT) // 0, '' if length $replies;
  }
}

# A command with an ID gets SIGIO first, at which srun records the end of its step. Other programs die of it.
sub announce_kill {
  my ($command) = @_;
  if ($socket_path and kill 'IO', $command) {
    waitpid($command, $WNOHANG) ? last : pause($NOTICE_PAUSE_SECONDS) for 1 .. $NOTICE_PAUSES_MAX;
  }
  return 128 + 9;
}

sub handle_message {
  my ($command, $error_reader) = @_;
  local $SIG{CHLD} = 'DEFAULT';    # a handler would interrupt the read
  my ($kind, @details) = read_message() or return await_agent();
  if ($kind eq 'kill') { $is_killed = 1 }
  elsif ($kind eq 'input' or $kind eq 'bytes') {
    $input = ($kind eq 'input' ? pack('H*', $details[0]) : read_bytes($details[0])) // return await_agent();
    $repeated_input_bytes -= length substr $input, 0, $repeated_input_bytes, '';
    queue_reply(t => '') unless length $input;
  }
  elsif ($kind eq 'size') { ioctl $pty_master, $NUMBER{TIOCSWINSZ}, my $size = pack 'S4', @details if $pty_master }
  elsif ($kind eq 'signal') {
    # Wait for the pipe to close on exec: before that, the command has no process group and would ignore the signal.
    select my $started = fd_set($error_reader), undef, undef, $START_SECONDS;
    kill $details[0], -$command;
  }
  # A terminal has no end of file: one Ctrl-D flushes the line, and a second ends the read.
  elsif ($pty_master) { $input = "\cD\cD" }
  else { undef $stdin }
  return 1;
}

# Drops the input if the command has closed its side.
sub pass_input {
  my $written = $stdin ? syswrite $stdin, $input : length $input;
  $offset{i} += length substr $input, 0, $written // ($! == $EAGAIN ? 0 : length $input), '';
  queue_reply(t => '') unless length $input;
}

sub read_output {
  my ($letter) = @_;
  my $count = sysread $outputs{$letter}, my $bytes, $CHUNK_BYTES;
  if ($count) { queue_reply($letter, $bytes) }
  elsif (defined $count or $! != $EAGAIN) { delete $outputs{$letter} }
  return $count unless $count and $listener;
  $offset{$letter} += $count;
  $recent{$letter} .= $bytes;
  $recent{$letter} = substr $recent{$letter}, -$REPLAY_BYTES if length $recent{$letter} > 1.5 * $REPLAY_BYTES;
  return $count;
}

sub queue_reply {
  $replies .= pack 'a N/a*', @_;
}

sub fd_set {
  my $bits = '';
  vec($bits, fileno $_, 1) = 1 for @_;
  return $bits;
}

1;
