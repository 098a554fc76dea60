# Part of wrapper.pl: the launcher, a small fork server from which all other processes are forked, because forking the
# agent would copy the page tables of its whole heap. launcher.ts is the client.
#
# It listens on an abstract socket and forks for each connection. Any process can connect there, or take the address once
# the launcher is dead, so the launcher serves only its parent and authenticates itself with a token. The first message
# selects the role of the new process:
#   wrapper
#   stream.sh RUN                       a wrapper inside that shell script
#   terminal.sh RUN ROWS COLUMNS UID    the same, with a new terminal
#   exec ID SLOTS STREAMS [ROWS COLUMNS UID]
#                                       a wrapper for one command inside a running task (exec.pl)
#   program SECONDS DIRECTORY ARGV...   runs a program; replies with stdout and stderr, then NUL and the status
#   probe OWNER ACTION PATH MARKER      checks a directory (probe.pl)
#   connection OWNER PID ON_LOSS PORT ADDRESS...
#                                       connects to a port, and relays the connection (connection.pl)
#   socket OWNER DIRECTORY NAME         the same for a Unix socket in a task's directory
use strict;
our (%NUMBER, $HERE, $agent);

my ($AF_UNIX, $SOCK_STREAM, $SOL_SOCKET, $BACKLOG) = (1, 1, 1, 4096);
my ($O_RDWR_NOCTTY, $F_SETFD, $WNOHANG) = (0402, 2, 1);

# Returns only in a forked process that is to become a wrapper. The launcher itself exits with the agent.
sub serve_agent {
  $0 = 'mesozoo-launcher';
  reset_inheritance(fileno $agent);
  my ($address, $token, $path) = read_message() or exit;
  my $connection = await_fork($address);
  syscall $NUMBER{setsid};
  close $agent;
  open $agent, '+<&', $connection or exit 1;    # descriptor 3 again
  close $connection;
  reply($token);
  my ($kind, @details) = read_message() or exit;
  return @details if $kind eq 'wrapper' or $kind eq 'exec';
  eval {
    run_probe(@details) if $kind eq 'probe';
    run_connection(@details) if $kind eq 'connection';
    run_socket_connection(@details) if $kind eq 'socket';
    $kind eq 'program' ? run_program($path, @details) : become_shell($kind, @details);
  };
  report_failure($@);
  exit 1;
}

sub await_fork {
  my ($address) = @_;
  my ($parent, $both, $listener) = (getppid, '');
  # Reap the children, so that their CPU time is accounted to the agent's process tree.
  local $SIG{CHLD} = sub { 1 while waitpid(-1, $WNOHANG) > 0 };
  socket $listener, $AF_UNIX, $SOCK_STREAM, 0 and bind $listener, pack 'S x a*', $AF_UNIX, $address or exit 1;
  listen $listener, $BACKLOG;
  vec($both, fileno $_, 1) = 1 for $agent, $listener;
  reply('listening');
  while (1) {
    select(my $readable = $both, undef, undef, undef) > 0 or next;
    exit if vec $readable, fileno $agent, 1;
    accept my $connection, $listener or next;
    next if unpack('i', getsockopt $connection, $SOL_SOCKET, $NUMBER{SO_PEERCRED}) != $parent;
    # If the fork fails, as at a limit on processes, the connection closes without the token, and the agent reports
    # that.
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

# Opens a pseudo-terminal (pty(7)) and returns its master and slave, which become descriptors 4 and 5.
sub open_terminal {
  my ($rows, $columns, $uid) = @_;
  my ($number, $size, $pty_master) = (pack('i', 0), pack('S4', $rows, $columns));
  sysopen $pty_master, '/dev/ptmx', $O_RDWR_NOCTTY
    and ioctl $pty_master, $NUMBER{TIOCSPTLCK}, $number
    and ioctl $pty_master, $NUMBER{TIOCGPTN}, $number
    and ioctl $pty_master, $NUMBER{TIOCSWINSZ}, $size
    or die "failed to open a terminal (/dev/ptmx): $!\n";
  sysopen my $terminal, '/dev/pts/' . unpack('i', $number), $O_RDWR_NOCTTY or die "the terminal: $!\n";
  chown $uid, -1, $terminal if length $uid;
  return ($pty_master, $terminal);
}

sub run_program {
  my ($path, $seconds, $directory, @argv) = @_;
  chdir $directory or die "$directory: $!\n";
  my $pid = fork // die "failed to fork a process: $!\n";
  if ($pid == 0) {
    open STDOUT, '>&', $agent;
    open STDERR, '>&', $agent;
    $ENV{PATH} = $path;
    alarm $seconds;
    restore_signals();
    execute(\@argv);
  }
  waitpid $pid, 0;
  reply("\0" . shell_status($?));
  exit;
}

1;
