# Part of wrapper.pl: one further command inside a task. Unlike a task it leaves nothing on disk, and is killed with all
# that it has started as soon as the agent stops writing to the socket, or dies. inside.ts is the other side.
#
# Behind the order the agent sends `input HEX` (the next only after `taken`), `end`, `size ROWS COLUMNS` and
# `signal NAME`. Each answer is a letter, a length of 32 bits, and so many bytes:
#   o, e   output on stdout, on stderr
#   t      the input was taken
#   x, f   the last one: its status, or why it could not be started
use strict;
our (%NUMBER, $agent);

my ($EAGAIN, $F_SETFL, $O_NONBLOCK, $MSG_DONTWAIT, $WNOHANG) = (11, 4, 04000, 0x40, 1);
my ($PIECE_BYTES, $LAST_PIECES) = (65536, 64);
# SIGCHLD ends the waiting, unless it comes just before.
my $LOOK_SECONDS = 0.2;
my $START_SECONDS = 5;
my ($stdin, $keyboard, %outputs, $input, $answers);

# `$streams` is `none`, `pipes` or `terminal`.
sub run_inside {
  my ($streams, @terminal) = @_;
  my $order = read_order() or exit;
  $SIG{$_} = sub { } for qw(CHLD PIPE);
  my ($pid, $complaints) = eval { start_inside($order, $streams, @terminal) };
  my $why = $@;
  my $status = $pid && carry_until_end($pid, $complaints);
  end_remains();
  for my $letter (keys %outputs) { take_output($letter) or last for 1 .. $LAST_PIECES }
  sysread $complaints, $why, 1024 if $pid;
  add_answer(length $why ? (f => $why) : (x => $status));
  $SIG{CHLD} = 'DEFAULT';
  send $agent, $answers, 0;
  # The agent closes first: input that met a closed socket would cost it the answers that it has not read yet.
  1 while sysread $agent, $input, $PIECE_BYTES;
  exit;
}

sub start_inside {
  my ($order, $streams, @terminal) = @_;
  my @theirs;
  make_groups($order);
  if ($streams eq 'terminal') {
    ($keyboard, $theirs[0]) = open_terminal(@terminal);
    $stdin = $outputs{o} = $keyboard;
  } elsif ($streams eq 'pipes') {
    pipe $theirs[0], $stdin and pipe $outputs{o}, $theirs[1] and pipe $outputs{e}, $theirs[2] or die "no pipe: $!\n";
    # Else another account could not open /dev/stdout.
    chown +(split ' ', $order->{owner})[0, 1], @theirs if $order->{owner};
  }
  pipe my $complaints, my $complain or die "no pipe: $!\n";
  fcntl $_, $F_SETFL, $O_NONBLOCK for $complaints, $stdin // (), values %outputs;
  my $pid = fork // die "no process could be made: $!\n";
  return ($pid, $complaints) if $pid;
  open STDIN, '<&', $theirs[0] if $theirs[0];
  open STDOUT, '>&', $theirs[1] and open STDERR, '>&', $theirs[2] if $theirs[1];
  eval { become_command($order) };
  syswrite $complain, $@;
  exit 125;
}

# Gives its status. Nothing here waits for one side alone, and nothing is read before the last piece has left.
sub carry_until_end {
  my ($command, $complaints) = @_;
  while (1) {
    my ($pid, $status) = reap($WNOHANG);
    return shell_status($status) if $pid == $command;
    next if $pid > 0;
    my $readable = bits_of($agent, length $answers ? () : values %outputs);
    my $writable = bits_of(length $answers ? $agent : (), length $input ? $stdin : ());
    select($readable, $writable, undef, $LOOK_SECONDS) > 0 or next;
    take_message($command, $complaints) or return 128 + 9 if vec $readable, fileno $agent, 1;
    pass_input() if length $input;
    take_output($_) for length $answers ? () : keys %outputs;
    substr $answers, 0, send($agent, $answers, $MSG_DONTWAIT) // 0, '' if length $answers;
  }
}

sub take_message {
  my ($command, $complaints) = @_;
  local $SIG{CHLD} = 'DEFAULT';    # a handler would cut the reading short
  my ($kind, @details) = read_message() or return 0;
  if ($kind eq 'input') { $input = pack 'H*', $details[0] }
  elsif ($kind eq 'size') { ioctl $keyboard, $NUMBER{TIOCSWINSZ}, my $size = pack 'S4', @details if $keyboard }
  elsif ($kind eq 'signal') {
    # That pipe closes at its exec: before, it has no process group, and would ignore the signal.
    select my $started = bits_of($complaints), undef, undef, $START_SECONDS;
    kill $details[0], -$command;
  }
  # A terminal has no end: Ctrl-D finishes a line, and a second one the reading.
  elsif ($keyboard) { $input = "\cD\cD" }
  else { undef $stdin }
  return 1;
}

# What nobody reads any more is dropped.
sub pass_input {
  my $written = syswrite $stdin, $input;
  substr $input, 0, $written // ($! == $EAGAIN ? 0 : length $input), '';
  add_answer(t => '') unless length $input;
}

sub take_output {
  my ($letter) = @_;
  my $count = sysread $outputs{$letter}, my $bytes, $PIECE_BYTES;
  if ($count) { add_answer($letter, $bytes) }
  elsif (defined $count or $! != $EAGAIN) { delete $outputs{$letter} }
  return $count;
}

sub add_answer {
  $answers .= pack 'a N/a*', @_;
}

sub bits_of {
  my $bits = '';
  vec($bits, fileno $_, 1) = 1 for @_;
  return $bits;
}

1;
