# Stands for a container among the agent's processes: starts it, carries its input and output, and ends when it has ended.
# It runs under a wrapper like any command, so none of this needs the agent.
#
#   perl relay.pl SOCKET ID NOTES INPUT COUNT [PINNING...] [PRELUDE...]
#
# INPUT is "none", "stream", or the size of a terminal as "h=24&w=80". PRELUDE is a program that says a line on descriptor 5
# when the container may start, and then takes its stdout on 0 and its stderr on 4. What is written to NOTES: notes.ts.
# PINNING is a command of COUNT words that runs between the prelude and the start: pins.ts.
use strict;

my ($socket, $id, $notes, $input, $count, @prelude) = @ARGV;
my @pinning = splice @prelude, 0, $count;
my $has_terminal = $input =~ /=/;
my @outputs = (undef, \*STDOUT, \*STDERR);
# The engine's own, Ctrl-P Ctrl-Q, would hold back a key that shells use.
my $DETACH_KEYS = 'ctrl-%5E,ctrl-%40,ctrl-_,ctrl-%40';
my $AWAY = "Docker's engine does not answer at $socket: start it";

$0 = 'mesozoo-relay';
$SIG{$_} = 'IGNORE' for qw(HUP INT TERM QUIT PIPE);
# The container has a terminal of its own, which echoes and knows Ctrl-C.
system qw(stty raw -echo) if $has_terminal;
my $prelude = @prelude && run_prelude();
my $witness = open_witness();
my $stream = attach() or refuse($AWAY);
pin() if @pinning;
my $pid = start();
while (1) {
  carry();
  last if is_same_engine() && (ask('POST', 'wait'))[0];
  last unless rejoin();
}
close $_ for @outputs[1, 2];
waitpid $prelude, 0 if $prelude;

sub start {
  my ($status, $why) = ask('POST', 'start');
  refuse($why // $AWAY) unless $status == 204;
  ask('POST', "resize?$input") if $has_terminal;
  my (undef, $inspected) = ask('GET', 'json');
  # No more than this is kept: the rest has the task's variables.
  my $pid = $inspected =~ /"Pid":(\d+)/ ? $1 : 0;
  my ($address) = $inspected =~ /"NetworkSettings":\{.*?"IPAddress":"([\d.]+)"/;
  note('started', qq({"pid":$pid,"address":"$address"}));
  return $pid;
}

sub pin {
  open my $said, '-|', @pinning or refuse("no process could be made: $!");
  my $why = join '', readline $said;
  close $said or refuse($why);
}

sub run_prelude {
  pipe my $stdout, $outputs[1] = \*TO_STDOUT;
  pipe my $stderr, $outputs[2] = \*TO_STDERR;
  pipe my $heard, my $said;
  my $child = fork // refuse("no process could be made: $!");
  if ($child == 0) {
    require POSIX;
    # Out of the way first: the pipes may have just these numbers.
    my @copies = map { fcntl $_, 0, 20 } $stdout, $stderr, $said;
    POSIX::dup2(shift @copies, $_) for 0, 4, 5;
    exec @prelude or exit 126;
  }
  close $_ for $stdout, $stderr, $said;
  readline $heard or exit 1;
  return $child;
}

# Until the container or the engine ends. Without a terminal each piece follows 8 bytes: stream, and length.
sub carry {
  my $typist = $input eq 'none' ? undef : fork;
  if (defined $typist && $typist == 0) {
    copy(\*STDIN, $stream);
    shutdown $stream, 1;
    exit;
  }
  if ($has_terminal) { copy($stream, $outputs[1]) }
  else {
    while (read($stream, my $head, 8) == 8) {
      my ($number, $length) = unpack 'C x3 N', $head;
      read $stream, my $piece, $length;
      write_all($outputs[$number == 1 ? 1 : 2], $piece);
    }
  }
  kill 'KILL', $typist and waitpid $typist, 0 if $typist;
}

# Waits for the next engine. True where the container has outlived the last one.
sub rejoin {
  note('interrupted');
  for (my $has_outlived = 0; ; $has_outlived = 1) {
    # In this order: an engine that starts listens before it kills what the last one has left.
    my $lives = is_alive();
    $witness = open_witness();
    my ($status, $inspected) = ask('GET', 'json');
    return 0 if $status && $inspected !~ /"Running":true/;
    last if $status and $stream = attach();
    if (!$lives) {
      unlink "$notes/interrupted" if $has_outlived;
      return 0;
    }
    select undef, undef, undef, 0.2;
  }
  unlink "$notes/interrupted";
  write_all($outputs[2], "mesozoo: Docker's engine was restarted: output of that time may be missing\n");
  # To a container that has ended just now one would stay attached for ever.
  return (ask('GET', 'json'))[1] !~ /"Running":false/;
}

sub is_alive {
  open my $groups, '<', "/proc/$pid/cgroup" or return 0;
  return scalar grep { index($_, $id) >= 0 } readline $groups;
}

# One that is being stopped takes no more calls, and then ends its containers.
sub is_same_engine {
  $witness && (ask('GET', 'json'))[0] or return 0;
  vec(my $descriptors, fileno $witness, 1) = 1;
  return !select $descriptors, undef, undef, 0;
}

# Silent until this run of the engine is over. An idle connection would not do: the engine closes it after five minutes.
sub open_witness { (call("POST /containers/$id/wait?condition=removed HTTP/1.0"))[1] }

sub attach {
  my $query = "stream=1&stdout=1&stderr=1&detachKeys=$DETACH_KEYS" . ($input eq 'none' ? '' : '&stdin=1');
  my ($status, $connection) = call("POST /containers/$id/attach?$query HTTP/1.1\r\nConnection: Upgrade\r\nUpgrade: tcp");
  return $status == 101 ? $connection : undef;
}

# Status and body; nothing where the engine is away.
sub ask {
  my ($method, $what) = @_;
  my ($status, $connection) = call("$method /containers/$id/$what HTTP/1.0") or return;
  local $/;
  return ($status, scalar readline $connection);
}

# Status, and the connection behind the head of the answer.
sub call {
  my ($AF_UNIX, $SOCK_STREAM, $head) = (1, 1, '');
  socket my $connection, $AF_UNIX, $SOCK_STREAM, 0 or return;
  connect $connection, pack 'S Z108', $AF_UNIX, $socket or return;
  write_all($connection, "$_[0]\r\nHost: docker\r\nContent-Length: 0\r\n\r\n");
  until ($head =~ /\r\n\r\n\z/) { sysread $connection, $head, 1, length $head or return }
  return ((split ' ', $head)[1], $connection);
}

sub copy {
  my ($from, $to) = @_;
  while (sysread $from, my $piece, 65536) { write_all($to, $piece) }
}

# What a full disk does not take is dropped: the container is not held up by it.
sub write_all {
  my ($to, $bytes) = @_;
  while (length $bytes) { substr $bytes, 0, syswrite($to, $bytes) || return, '' }
}

sub note {
  my ($name, $content) = @_;
  open my $file, '>', "$notes/$name.new" or return;
  print $file $content;
  close $file;
  rename "$notes/$name.new", "$notes/$name";
}

sub refuse {
  note('refused', shift);
  exit 125;
}
