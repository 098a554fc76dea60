# Part of wrapper.pl: the one small process from which all others are forked, since a fork of the agent copies the page
# tables of its whole heap. launcher.ts is the other side.
#
# It listens on an abstract socket and forks for each connection. Anybody may connect there, or listen once the launcher is
# dead: so it serves its parent alone, and proves itself by a token. The first message says what the new process becomes:
#   wrapper
#   stream.sh RUN                       a wrapper inside that shell
#   terminal.sh RUN ROWS COLUMNS UID    the same, with a new terminal
#   inside STREAMS [ROWS COLUMNS UID]   a wrapper for one command inside a task (inside.pl)
#   program SECONDS DIRECTORY ARGV...      it answers with both outputs, then NUL and the status
use strict;
our (%NUMBER, $HERE, $agent);

my ($AF_UNIX, $SOCK_STREAM, $SOL_SOCKET, $BACKLOG) = (1, 1, 1, 4096);
my ($O_RDWR_NOCTTY, $F_SETFD, $WNOHANG) = (0402, 2, 1);

# Returns only in a new process that is to be a wrapper. The launcher itself ends with the agent.
sub serve_agent {
  $0 = 'mesozoo-launcher';
  my ($address, $token, $path) = read_message() or exit;
  my $connection = await_fork($address);
  syscall $NUMBER{setsid};
  close $agent;
  open $agent, '+<&', $connection or exit 1;    # descriptor 3 again
  close $connection;
  answer($token);
  my ($kind, @details) = read_message() or exit;
  return @details if $kind eq 'wrapper' or $kind eq 'inside';
  eval { $kind eq 'program' ? run_program($path, @details) : become_shell($kind, @details) };
  tell_failure($@);
  exit 1;
}

sub await_fork {
  my ($address) = @_;
  my ($parent, $both, $listener) = (getppid, '');
  # Waited for, so that their cpu time is still counted with the agent's.
  local $SIG{CHLD} = sub { 1 while waitpid(-1, $WNOHANG) > 0 };
  socket $listener, $AF_UNIX, $SOCK_STREAM, 0 and bind $listener, pack 'S x a*', $AF_UNIX, $address or exit 1;
  listen $listener, $BACKLOG;
  vec($both, fileno $_, 1) = 1 for $agent, $listener;
  answer('listening');
  while (1) {
    select(my $readable = $both, undef, undef, undef) > 0 or next;
    exit if vec $readable, fileno $agent, 1;
    accept my $connection, $listener or next;
    next if unpack('i', getsockopt $connection, $SOL_SOCKET, $NUMBER{SO_PEERCRED}) != $parent;
    next if fork // 1;
    close $listener;
    return $connection;
  }
}

sub become_shell {
  my ($script, $run, @terminal) = @_;
  my @inherited = ($agent, @terminal ? open_terminal(@terminal) : ());
  fcntl $_, $F_SETFD, 0 for @inherited;
  exec '/bin/sh', "$HERE/$script", $run, $^X, "$HERE/wrapper.pl", 'wrapper', @ARGV;
  die "/bin/sh: $!\n";
}

# Descriptors 4 and 5: what is written to the first is typed in the second (pty(7)).
sub open_terminal {
  my ($rows, $columns, $uid) = @_;
  my ($number, $size, $keyboard) = (pack('i', 0), pack('S4', $rows, $columns));
  sysopen $keyboard, '/dev/ptmx', $O_RDWR_NOCTTY
    and ioctl $keyboard, $NUMBER{TIOCSPTLCK}, $number
    and ioctl $keyboard, $NUMBER{TIOCGPTN}, $number
    and ioctl $keyboard, $NUMBER{TIOCSWINSZ}, $size
    or die "the machine gives no terminal (/dev/ptmx): $!\n";
  sysopen my $terminal, '/dev/pts/' . unpack('i', $number), $O_RDWR_NOCTTY or die "the terminal: $!\n";
  chown $uid, -1, $terminal if length $uid;
  return ($keyboard, $terminal);
}

sub run_program {
  my ($path, $seconds, $directory, @argv) = @_;
  chdir $directory or die "$directory: $!\n";
  my $pid = fork // die "no process could be made: $!\n";
  if ($pid == 0) {
    open STDOUT, '>&', $agent;
    open STDERR, '>&', $agent;
    $ENV{PATH} = $path;
    alarm $seconds;
    heed_signals();
    execute(\@argv);
  }
  waitpid $pid, 0;
  answer("\0" . shell_status($?));
  exit;
}

1;
