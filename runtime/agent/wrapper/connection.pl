# Part of wrapper.pl: makes one connection for a task, with the task's account or from its container's network, and
# copies between it and the agent. ../processes/connection.ts is the client, and says why.
#
# The first reply is a line: `connected`, `refused ERRNO`, or `failed REASON` if the server was not even tried.
# After it, both sides send frames: a length of 4 bytes, and the data. An empty frame ends a direction. A socket that
# closes without one is a lost connection, as when the agent or this process is killed.
use strict;
our (%NUMBER, $agent);

my ($AF_INET, $AF_INET6, $SOCK_STREAM, $SOL_SOCKET, $SO_ERROR, $IPPROTO_TCP, $TCP_NODELAY) = (2, 10, 1, 1, 4, 6, 1);
my ($EAGAIN, $EINPROGRESS, $F_SETFL, $O_NONBLOCK, $MSG_NOSIGNAL) = (11, 115, 4, 04000, 0x4000);
my ($AF_UNIX, $O_PATH, $ENOTSOCK, $EPIPE, $SO_LINGER) = (1, 010000000, 88, 32, 13);
my ($CHUNK_BYTES, $HEADER_BYTES) = (262144, 4);
# While we do not read from the agent, select(2) does not tell that it has closed the socket, so we ask this often.
my $AGENT_CHECK_SECONDS = 5;

# `$pid` is a process whose network to enter, or empty. `$on_loss` is `reset` or `close`. The addresses are in hex, and
# are tried in order.
sub run_connection {
  my ($owner, $pid, $on_loss, $port, @addresses) = @_;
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
  # With a linger time of 0, the kernel resets the connection however this process ends.
  setsockopt $server, $SOL_SOCKET, $SO_LINGER, pack 'i i', 1, 0 if $server and $on_loss eq 'reset';
  reply($server ? 'connected' : "refused $errno");
  setsockopt $server, $SOL_SOCKET, $SO_LINGER, pack 'i i', 0, 0 if $server and copy_both_ways($server);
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
# Returns when both have ended, and exits if the connection is lost.
sub copy_both_ways {
  my ($server) = @_;
  fcntl $agent, $F_SETFL, $O_NONBLOCK;
  my $upload = { from => $agent, to => $server, bytes => '', header => '', remaining => 0 };
  my $download = { from => $server, to => $agent, bytes => '' };
  while (my @directions = grep { !$_->{has_ended} || length $_->{bytes} } $upload, $download) {
    my $readable = fd_set(map { length $_->{bytes} ? () : $_->{from} } @directions);
    my $writable = fd_set(map { length $_->{bytes} ? $_->{to} : () } @directions);
    select $readable, $writable, undef, $AGENT_CHECK_SECONDS;
    read_frame($upload) unless $upload->{has_ended} or length $upload->{bytes};
    # A server that refuses an upload answers and closes, and the agent still gets that answer. The kernel reports a
    # reset only once, so the next read will not. EPIPE means that the server had ended its side before.
    @$upload{qw(has_ended bytes was_reset)} = (1, '', $! != $EPIPE) unless send_some($upload);
    write_frame($download, $upload->{was_reset}) unless $download->{has_ended} or length $download->{bytes};
    send_some($download) or exit;
    # Once the server has ended, what the agent has written before its close is still to be delivered.
    exit unless $download->{has_ended} or defined send $agent, '', $MSG_NOSIGNAL;
  }
  return 1;
}

# Takes the next part of a frame from the agent.
sub read_frame {
  my ($upload) = @_;
  if (not $upload->{remaining}) {
    my $header = \$upload->{header};
    my $count = sysread $agent, $$header, $HEADER_BYTES - length $$header, length $$header;
    exit if defined $count ? $count == 0 : $! != $EAGAIN;
    return if length $$header < $HEADER_BYTES;
    $upload->{remaining} = unpack 'N', substr $$header, 0, $HEADER_BYTES, '';
    if (not $upload->{remaining}) {
      shutdown $upload->{to}, 1;
      $upload->{has_ended} = 1;
      return;
    }
  }
  my $count = sysread $agent, $upload->{bytes}, $upload->{remaining} < $CHUNK_BYTES ? $upload->{remaining} : $CHUNK_BYTES;
  exit if defined $count ? $count == 0 : $! != $EAGAIN;
  $upload->{remaining} -= $count // 0;
}

# Makes a frame of the server's next bytes, or of its end.
sub write_frame {
  my ($download, $was_reset) = @_;
  my $count = sysread $download->{from}, $download->{bytes}, $CHUNK_BYTES, $HEADER_BYTES;
  return $! == $EAGAIN || exit unless defined $count;
  exit if $count == 0 and $was_reset;
  substr $download->{bytes}, 0, $HEADER_BYTES, pack 'N', $count;
  $download->{has_ended} = $count == 0;
}

# Returns false, and sets errno, if the socket has failed.
sub send_some {
  my ($direction) = @_;
  return 1 unless length $direction->{bytes};
  my $sent = send $direction->{to}, $direction->{bytes}, $MSG_NOSIGNAL;
  return $! == $EAGAIN unless defined $sent;
  substr $direction->{bytes}, 0, $sent, '';
  return 1;
}

1;
