# Pins the sources of a container's mounts at DIRECTORY/0, DIRECTORY/1, …; without any it takes the pins away. Why: pins.ts.
#
#   perl pins.pl SOCKET SO_PEERCRED DIRECTORY [SOURCE EXPECTED ro|rw]...
#
# EXPECTED is "owner:device:inode" as it was checked, or the directory in which the source must lie. What goes wrong is said on
# stdout.
use strict;

my ($socket, $SO_PEERCRED, $directory, @sources) = @ARGV;
my ($AF_UNIX, $SOCK_STREAM, $SOL_SOCKET, $O_PATH) = (1, 1, 1, 010000000);

$ENV{PATH} = '/usr/sbin:/usr/bin:/sbin:/bin';
open STDERR, '>&', \*STDOUT;
join_engine();
@sources ? pin_all() : release();

# An engine may have mounts of its own, and would not see ours.
sub join_engine {
  socket my $connection, $AF_UNIX, $SOCK_STREAM, 0;
  connect $connection, pack 'S Z108', $AF_UNIX, $socket or return;
  my $pid = unpack 'i', getsockopt $connection, $SOL_SOCKET, $SO_PEERCRED;
  my $mounts = readlink "/proc/$pid/ns/mnt"
    or die "only an agent that sees the process of Docker's engine can mount for another account\n";
  return if $mounts eq readlink '/proc/self/ns/mnt';
  exec 'nsenter', "--target=$pid", '--mount', '--', $^X, $0, @ARGV or die "nsenter: $!\n";
}

sub pin_all {
  mkdir $directory =~ s{/[^/]+\z}{}r, 0700;
  mkdir $directory, 0700 or die "$directory: $!\n";
  for (my $number = 0; @sources; $number++) { pin("$directory/$number", splice @sources, 0, 3) }
}

sub pin {
  my ($place, $source, $expected, $mode) = @_;
  my $opened = open_path($source);
  my $real = readlink link_to($opened);
  my $is_same = $expected =~ m{\A/}
    ? index("$real/", readlink(link_to(my $above = open_path($expected))) . '/') == 0
    : $real eq $source && $expected eq join ':', (stat link_to($opened))[4, 0, 1];
  $is_same or die "$source cannot be mounted: it was changed after it had been checked\n";
  (-d link_to($opened) ? mkdir $place : open my $file, '>', $place) or die "$place: $!\n";
  # Engines before 25 leave what is mounted below a source writable.
  my $how = $mode eq 'ro' ? '--bind' : '--rbind';
  system('mount', '--no-canonicalize', $how, link_to($opened), $place) == 0 or exit 1;
}

sub release {
  opendir my $places, $directory or return;
  for my $place (map { "$directory/$_" } grep { /^\d+$/ } readdir $places) {
    # Private first: else what is mounted below the source would be unmounted there too.
    system('mount', '--make-rprivate', $place) == 0 and system 'umount', '--lazy', $place;
    rmdir $place or unlink $place;
  }
  rmdir $directory or die "$directory: $!\n";
}

sub open_path {
  sysopen my $opened, $_[0], $O_PATH or die "$_[0] cannot be mounted: $!\n";
  return $opened;
}

# It leads to what was opened, whatever has become of its path.
sub link_to { "/proc/$$/fd/" . fileno $_[0] }
