# Part of wrapper.pl: makes one connection for a task, with the task's account or from its container's network, and
# copies between it and the agent. ../processes/connection.ts is the client, and says why.
#
# The first reply is a line: `connected`, `refused ERRNO`, or `failed REASON` if the server was not even tried.
use strict;
our (%NUMBER, $agent);

my ($AF_INET, $AF_INET6, $SOCK_STREAM, $SOL_SOCKET, $SO_ERROR, $IPPROTO_TCP, $TCP_NODELAY) = (2, 10, 1, 1, 4, 6, 1);
my ($EAGAIN, $EINPROGRESS, $F_SETFL, $O_NONBLOCK, $MSG_NOSIGNAL) = (11, 115, 4, 04000, 0x4000);
my ($AF_UNIX, $O_PATH, $ENOTSOCK) = (1, 010000000, 88);
my $CHUNK_BYTES = 65536;
# select(2) does not tell an agent that has only ended its side from one that has closed the socket, so we ask this often.
my $AGENT_CHECK_SECONDS = 5;

# `$pid` is a process whose network to enter, or empty. The addresses are in hex, and are tried in order.
sub run_connection {
  my ($owner, $pid, $port, @addresses) = @_;
  $0 = 'mesozoo-connection';
  restore_signals();
  enter_network($pid) if $pid;
  # The real uid stays, so that the account cannot stop this process and keep it outside the limits of its tasks.
  set_uids(-1, leave_agent_account(split ' ', $owner), -1) if $owner;
  my ($server, $errno);
  for my $address (@addresses) {
    ($server, my $error) = connect_to(pack('H*', $address), $port);
    last if $server;
    $errno //= $error;
  }
  reply($server ? 'connected' : "refused $errno");
  copy_both_ways($server) if $server;
  exit;
}

sub run_socket_connection {
  my ($owner, $directory, $name) = @_;
  $0 = 'mesozoo-connection';
  restore_signals();
  # The account may be unable to reach its directory by path. Only the agent can change the directories above it.
  chdir $directory or die "cannot enter the task's directory: $!\n";
  set_uids(-1, leave_agent_account(split ' ', $owner), -1) if $owner;
  my $server = connect_to_socket($name);
  reply($server ? 'connected' : 'refused ' . ($! + 0));
  copy_both_ways($server) if $server;
  exit;
}

# Connects through a descriptor, so that the task cannot replace the socket with a link after the check. Sets errno.
sub connect_to_socket {
  sysopen my $file, $_[0], $O_PATH | $NUMBER{O_NOFOLLOW} or return;
  $! = $ENOTSOCK, return unless -S $file;
  socket my $server, $AF_UNIX, $SOCK_STREAM, 0 or return;
  fcntl $server, $F_SETFL, $O_NONBLOCK;
  return connect($server, pack 'S Z*', $AF_UNIX, '/proc/self/fd/' . fileno $file) && $server;
}

# The user namespace comes first, because only there does the agent's account have the right to enter the network.
sub enter_network {
  for my $kind (qw(user net)) {
    my $namespace;
    open $namespace, '<', "/proc/$_[0]/ns/$kind" and syscall($NUMBER{setns}, fileno $namespace, 0) == 0
      or die "cannot enter the container's network: $!\n";
  }
}

# Returns the socket, or undef and the errno. Exits if the agent gives up first.
sub connect_to {
  my ($address, $port) = @_;
  my ($family, $layout) = length $address == 4 ? ($AF_INET, 'S n a4 x8') : ($AF_INET6, 'S n x4 a16 x4');
  socket my $server, $family, $SOCK_STREAM, 0 or return (undef, $! + 0);
  fcntl $server, $F_SETFL, $O_NONBLOCK;
  setsockopt $server, $IPPROTO_TCP, $TCP_NODELAY, 1;
  connect $server, pack $layout, $family, $port, $address or $! == $EINPROGRESS or return (undef, $! + 0);
  my $readable;
  1 until select($readable = fd_set($agent), my $writable = fd_set($server), undef, undef) > 0;
  exit if vec $readable, fileno $agent, 1;
  my $errno = unpack 'i', getsockopt $server, $SOL_SOCKET, $SO_ERROR;
  return $errno ? (undef, $errno) : $server;
}

# Each direction has its own buffer and its own end, so that one that is blocked or finished does not stop the other.
sub copy_both_ways {
  my ($server) = @_;
  fcntl $agent, $F_SETFL, $O_NONBLOCK;
  my @directions = ({ from => $agent, to => $server }, { from => $server, to => $agent });
  while (@directions) {
    my $readable = fd_set(map { length $_->{bytes} ? () : $_->{from} } @directions);
    my $writable = fd_set(map { length $_->{bytes} ? $_->{to} : () } @directions);
    select $readable, $writable, undef, $AGENT_CHECK_SECONDS;
    @directions = grep { copy_some($_) } @directions;
    # Once the server has ended, what the agent has written before its close is still to be delivered.
    last if grep { $_->{to} == $agent } @directions and not defined send $agent, '', $MSG_NOSIGNAL;
  }
}

# Returns false when the direction has ended. A failure ends the whole connection.
sub copy_some {
  my ($direction) = @_;
  if (not length $direction->{bytes}) {
    my $count = sysread $direction->{from}, $direction->{bytes}, $CHUNK_BYTES;
    return $! == $EAGAIN || exit unless defined $count;
    if ($count == 0) {
      shutdown $direction->{to}, 1;
      return 0;
    }
  }
  my $sent = send $direction->{to}, $direction->{bytes}, $MSG_NOSIGNAL;
  return $! == $EAGAIN || exit unless defined $sent;
  substr $direction->{bytes}, 0, $sent, '';
  return 1;
}

1;
