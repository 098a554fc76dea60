# Joins the namespaces of a bubblewrap sandbox, keeping the current account, and executes a command there.
#
#   perl enter.pl PID CAPABILITIES NSENTER SETPRIV SETSID COMMAND...
#
# PID is bubblewrap's outer process. CAPABILITIES are those dropped in the sandbox, in the syntax of setpriv(1).
use strict;

my ($outer, $capabilities, $nsenter, $setpriv, $setsid, @command) = @ARGV;
my ($NS_GET_USERNS, $TIOCNOTTY) = (0xb701, 0x5422);

# The sandbox's mounts are complete once its init process has started the command.
my $first;
select undef, undef, undef, 0.01 until $first = child_of($outer) and child_of($first);

# Hand the terminal to a new session inside: a shell fails on exit if it cannot see its own process group.
if (-t STDIN) {
  local $SIG{HUP} = 'IGNORE';
  unshift @command, $setsid, '--ctty' if ioctl STDIN, $TIOCNOTTY, 0;
}

my @enter = ($nsenter, "--target=$first", qw(--mount --pid --ipc --uts --root --wd));
push @enter, '--net' if readlink "/proc/$first/ns/net" ne readlink '/proc/self/ns/net';
my @no_new_privileges = ($setpriv, '--no-new-privs');
if ($< == 0) {
  exec @enter, '--', @no_new_privileges, "--bounding-set=$capabilities", "--inh-caps=$capabilities", '--', @command;
}
else {
  # Without root, bubblewrap creates two user namespaces. The outer one owns the other namespaces, and has no process to
  # address it by.
  open my $mounts, '<', "/proc/$first/ns/mnt" or fail("its namespaces: $!");
  my $owner = ioctl $mounts, $NS_GET_USERNS, 0 or fail("their owner: $!");
  my @inner = readlink "/proc/self/fd/$owner" eq readlink "/proc/$first/ns/user" ? ()
    : ($nsenter, qw(--target=1 --user --preserve-credentials --));
  $^F = $owner;
  open my $kept, '<&=', $owner or fail("their owner: $!");
  exec @enter, "--user=/proc/self/fd/$owner", '--preserve-credentials', '--', @inner, @no_new_privileges, '--', @command;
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
