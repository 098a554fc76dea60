# Joins the namespaces of a sandbox, with the account that it has itself, and becomes a command there.
#
#   perl enter.pl PID CAPABILITIES NSENTER SETPRIV SETSID COMMAND...
#
# PID is the outer process of bubblewrap; CAPABILITIES are those that root has lost there, as setpriv(1) takes them.
use strict;

my ($outer, $capabilities, $nsenter, $setpriv, $setsid, @command) = @ARGV;
my ($NS_GET_USERNS, $TIOCNOTTY) = (0xb701, 0x5422);

# Its view is whole when its first process has started the command.
my $first;
select undef, undef, undef, 0.01 until $first = child_of($outer) and child_of($first);

# The terminal goes to a session inside: a shell that cannot see its own process group fails at its exit.
if (-t STDIN) {
  local $SIG{HUP} = 'IGNORE';
  unshift @command, $setsid, '--ctty' if ioctl STDIN, $TIOCNOTTY, 0;
}

my @enter = ($nsenter, "--target=$first", qw(--mount --pid --ipc --uts --root --wd));
push @enter, '--net' if readlink "/proc/$first/ns/net" ne readlink '/proc/self/ns/net';
my @without_gain = ($setpriv, '--no-new-privs');
if ($< == 0) {
  exec @enter, '--', @without_gain, "--bounding-set=$capabilities", "--inh-caps=$capabilities", '--', @command;
}
else {
  # Without root bubblewrap makes two user namespaces. The outer one owns the others, and has no process to be named by.
  open my $mounts, '<', "/proc/$first/ns/mnt" or fail("its namespaces: $!");
  my $owner = ioctl $mounts, $NS_GET_USERNS, 0 or fail("their owner: $!");
  my @inner = readlink "/proc/self/fd/$owner" eq readlink "/proc/$first/ns/user" ? ()
    : ($nsenter, qw(--target=1 --user --preserve-credentials --));
  $^F = $owner;
  open my $kept, '<&=', $owner or fail("their owner: $!");
  exec @enter, "--user=/proc/self/fd/$owner", '--preserve-credentials', '--', @inner, @without_gain, '--', @command;
}
fail("$nsenter: $!");

sub child_of {
  my ($pid) = @_;
  open my $children, '<', "/proc/$pid/task/$pid/children" or fail('it has ended');
  return (split ' ', readline $children)[0];
}

sub fail {
  print STDERR "mesozoo: the sandbox cannot be entered: $_[0]\n";
  exit 126;
}
