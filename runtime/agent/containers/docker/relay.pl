# The relay represents a container among the agent's processes: it starts the container, copies its input and output, and
# exits when the container does. It runs under a wrapper like any command, so it works while the agent is down.
#
#   perl relay.pl SOCKET ID CHECKPOINT INPUT [PRELUDE...]
#
# CHECKPOINT is the directory for the files that checkpoint.ts describes. INPUT is "none", "stream", or a terminal size
# such as "h=24&w=80". PRELUDE is a program that writes a line to descriptor 5 when the container may start, and then
# reads the container's stdout on 0 and stderr on 4.
#
# Once the container has started, the exit code is 0, or the errno of the first write that has lost output. With
# IS_OUTPUT_LOG in the environment, such a loss is no error. HAS_OUTPUT_FILES says that the task names output files.
use strict;

my ($socket, $id, $checkpoint, $input, @prelude) = @ARGV;
my $has_terminal = $input =~ /=/;
my ($EIO, $ECONNRESET, $errno) = (5, 104, 0);
my @outputs = (undef, \*STDOUT, \*STDERR);
# Docker's default, Ctrl-P Ctrl-Q, would hold back a key that shells use.
my $DETACH_KEYS = 'ctrl-%5E,ctrl-%40,ctrl-_,ctrl-%40';
my $UNAVAILABLE = "the Docker engine is not responding at $socket: start it";

$0 = 'mesozoo-relay';
$SIG{$_} = 'IGNORE' for qw(HUP INT TERM QUIT PIPE);
# The container has its own terminal, which echoes and handles Ctrl-C.
system qw(stty raw -echo) if $has_terminal;
my $prelude = @prelude && run_prelude();
my $sentinel = open_sentinel();
# A container can have a terminal without input.
my (undef, $created) = request('GET', 'json') or fail_launch($UNAVAILABLE);
my $is_unframed = $created =~ /"Tty":true/;
my $stream = attach() or fail_launch($UNAVAILABLE);
my $pid = start();
while (1) {
  copy_streams();
  # The streams have ended, because the container has exited or because the engine has gone. We trust the end only if
  # the engine that started the container still answers. Otherwise we wait for its successor, and attach again.
  last if is_same_engine() && (request('POST', 'wait'))[0];
  my $has_survived = reattach();
  my $has_exited = $has_survived && (request('GET', 'json'))[1] =~ /"Running":false/;
  note_gap();
  # An attach to a container that has just exited would never end.
  last if $has_exited or not $has_survived;
}
close $_ for @outputs[1, 2];
$errno = $EIO if $prelude and waitpid $prelude, 0 and $?;
exit($ENV{IS_OUTPUT_LOG} ? 0 : $errno);

sub start {
  my ($status, $reason) = request('POST', 'start');
  fail_launch($reason // $UNAVAILABLE) unless $status == 204;
  request('POST', "resize?$input") if $has_terminal;
  my (undef, $inspected) = request('GET', 'json');
  # Store only these fields: the rest includes the task's environment.
  my $pid = $inspected =~ /"Pid":(\d+)/ ? $1 : 0;
  my ($address) = $inspected =~ /"NetworkSettings":\{.*?"IPAddress":"([\d.]+)"/;
  write_checkpoint('started', qq({"pid":$pid,"address":"$address"}));
  return $pid;
}

sub run_prelude {
  pipe my $stdout, $outputs[1] = \*TO_STDOUT;
  pipe my $stderr, $outputs[2] = \*TO_STDERR;
  pipe my $ready_reader, my $ready_writer;
  my $child = fork // fail_launch("failed to fork a process: $!");
  if ($child == 0) {
    require POSIX;
    # Duplicate to high numbers first: the pipes may occupy the target descriptors.
    my @copies = map { fcntl $_, 0, 20 } $stdout, $stderr, $ready_writer;
    POSIX::dup2(shift @copies, $_) for 0, 4, 5;
    exec @prelude or exit 126;
  }
  close $_ for $stdout, $stderr, $ready_writer;
  # The prelude has failed, for example because it cannot open an output file. The container is then never started.
  readline $ready_reader or exit 1;
  return $child;
}

# Copies until the container or the engine exits. Without a terminal, each frame has an 8-byte header with stream and
# length.
sub copy_streams {
  my $input_pid = $input eq 'none' ? undef : fork;
  if (defined $input_pid && $input_pid == 0) {
    copy(\*STDIN, $stream);
    shutdown $stream, 1;
    exit;
  }
  if ($is_unframed) { copy($stream, $outputs[1]) }
  else {
    while (read($stream, my $head, 8) == 8) {
      my ($number, $length) = unpack 'C x3 N', $head;
      read $stream, my $chunk, $length;
      write_all($outputs[$number == 1 ? 1 : 2], $chunk);
    }
  }
  kill 'KILL', $input_pid and waitpid $input_pid, 0 if $input_pid;
}

# Waits for the engine to restart. Returns true if the container survived.
sub reattach {
  write_checkpoint('interrupted');
  for (my $has_outlived = 0; ; $has_outlived = 1) {
    # A starting engine listens before it kills the containers that its predecessor left. So we look at the process
    # first: if it is gone and no engine answers after that, the new engine has not killed it. If it had also outlived
    # the old engine, it has exited by itself, and we remove `interrupted`, so that its exit code counts.
    my $was_alive = is_alive();
    $sentinel = open_sentinel();
    my ($status, $inspected) = request('GET', 'json');
    return 0 if $status && $inspected !~ /"Running":true/;
    last if $status and $stream = attach();
    if (!$was_alive) {
      unlink "$checkpoint/interrupted" if $has_outlived;
      return 0;
    }
    select undef, undef, undef, 0.2;
  }
  unlink "$checkpoint/interrupted";
  return 1;
}

# A starting engine discards what the container has written until we attach. The agent tells that to the readers of the
# sandbox's output. A named file has no such reader, so the task fails instead.
sub note_gap {
  write_all($outputs[2], "mesozoo: the Docker engine was restarted; some output may be missing\n");
  return if $ENV{IS_OUTPUT_LOG};
  $errno ||= $ECONNRESET if not write_checkpoint('gap') or $ENV{HAS_OUTPUT_FILES};
}

# Recognizes the container's first process as members.ts does.
sub is_alive {
  open my $groups, '<', "/proc/$pid/cgroup" or return 0;
  return 1 if grep { index($_, $id) >= 0 } readline $groups;
  open my $mounts, '<', "/proc/$pid/mountinfo" or return 0;
  return scalar grep { m{/$id/\S+ /etc/} } readline $mounts;
}

# An engine that is shutting down stops accepting calls, and then stops its containers.
sub is_same_engine {
  $sentinel && (request('GET', 'json'))[0] or return 0;
  vec(my $descriptors, fileno $sentinel, 1) = 1;
  return !select $descriptors, undef, undef, 0;
}

# Opens a request that stays silent until this engine process exits. An idle connection would be closed after five
# minutes.
sub open_sentinel { (send_request("POST /containers/$id/wait?condition=removed HTTP/1.0"))[1] }

sub attach {
  my $query = "stream=1&stdout=1&stderr=1&detachKeys=$DETACH_KEYS" . ($input eq 'none' ? '' : '&stdin=1');
  my ($status, $connection) = send_request("POST /containers/$id/attach?$query HTTP/1.1\r\nConnection: Upgrade\r\nUpgrade: tcp");
  return $status == 101 ? $connection : undef;
}

# Returns status and body, or nothing if the engine is unavailable.
sub request {
  my ($method, $action) = @_;
  my ($status, $connection) = send_request("$method /containers/$id/$action HTTP/1.0") or return;
  local $/;
  return ($status, scalar readline $connection);
}

# Returns the status, and the connection positioned after the response headers.
sub send_request {
  my ($AF_UNIX, $SOCK_STREAM, $head) = (1, 1, '');
  socket my $connection, $AF_UNIX, $SOCK_STREAM, 0 or return;
  connect $connection, pack 'S Z108', $AF_UNIX, $socket or return;
  write_all($connection, "$_[0]\r\nHost: docker\r\nContent-Length: 0\r\n\r\n");
  until ($head =~ /\r\n\r\n\z/) { sysread $connection, $head, 1, length $head or return }
  return ((split ' ', $head)[1], $connection);
}

sub copy {
  my ($from, $to) = @_;
  while (sysread $from, my $chunk, 65536) { write_all($to, $chunk) }
}

# Drops output that a full disk rejects, so that the container is not blocked.
sub write_all {
  my ($to, $bytes) = @_;
  while (length $bytes) { substr $bytes, 0, syswrite($to, $bytes) || last, '' }
  $errno ||= $! + 0 if length $bytes and grep { $_ == $to } @outputs[1, 2];
}

sub write_checkpoint {
  my ($name, $content) = @_;
  open my $file, '>', "$checkpoint/$name.new" or return;
  print $file $content;
  close $file;
  rename "$checkpoint/$name.new", "$checkpoint/$name";
}

sub fail_launch {
  write_checkpoint('refused', shift);
  exit 125;
}
