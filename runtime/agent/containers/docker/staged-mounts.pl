# Bind-mounts a container's mount sources at DIRECTORY/0, DIRECTORY/1, …; without sources, unmounts them again.
# staged-mounts.ts explains why.
#
#   perl staged-mounts.pl SOCKET SO_PEERCRED DIRECTORY [SOURCE EXPECTED ro|rw]...
#
# EXPECTED is the "owner:device:inode" that was checked, or the directory that must contain the source. Errors are
# written to stdout.
use strict;

my ($socket, $SO_PEERCRED, $directory, @sources) = @ARGV;
my ($AF_UNIX, $SOCK_STREAM, $SOL_SOCKET, $O_PATH) = (1, 1, 1, 010000000);

$ENV{PATH} = '/usr/sbin:/usr/bin:/sbin:/bin';
open STDERR, '>&', \*STDOUT;
join_engine();
@sources ? stage_all() : release();

# The engine may have its own mount namespace, in which our mounts would be invisible.
sub join_engine {
  socket my $connection, $AF_UNIX, $SOCK_STREAM, 0;
  connect $connection, pack 'S Z108', $AF_UNIX, $socket or return;
  my $pid = unpack 'i', getsockopt $connection, $SOL_SOCKET, $SO_PEERCRED;
  my $mounts = readlink "/proc/$pid/ns/mnt"
    or die "cannot mount for another account: the Docker engine's process is not visible to the agent\n";
  return if $mounts eq readlink '/proc/self/ns/mnt';
  exec 'nsenter', "--target=$pid", '--mount', '--', $^X, $0, @ARGV or die "nsenter: $!\n";
}

sub stage_all {
  mkdir $directory =~ s{/[^/]+\z}{}r, 0700;
  mkdir $directory, 0700 or die "$directory: $!\n";
  for (my $number = 0; @sources; $number++) { stage("$directory/$number", splice @sources, 0, 3) }
}

sub stage {
  my ($target, $source, $expected, $mode) = @_;
  my $opened = open_path($source);
  my $real = readlink link_to($opened);
  my $is_same = $expected =~ m{\A/}
    ? index("$real/", readlink(link_to(my $above = open_path($expected))) . '/') == 0
    : $real eq $source && $expected eq join ':', (stat link_to($opened))[4, 0, 1];
  $is_same or die "$source cannot be mounted: it was changed after it had been checked\n";
  (-d link_to($opened) ? mkdir $target : open my $file, '>', $target) or die "$target: $!\n";
  # Engines before version 25 leave submounts of a read-only source writable.
  my $how = $mode eq 'ro' ? '--bind' : '--rbind';
  system('mount', '--no-canonicalize', $how, link_to($opened), $target) == 0 or exit 1;
}

sub release {
  opendir my $entries, $directory or return;
  for my $target (map { "$directory/$_" } grep { /^\d+$/ } readdir $entries) {
    # Make the mount private first, or the unmount would propagate to the source's submounts.
    system('mount', '--make-rprivate', $target) == 0 and system 'umount', '--lazy', $target;
    rmdir $target or unlink $target;
  }
  rmdir $directory or die "$directory: $!\n";
}

sub open_path {
  sysopen my $opened, $_[0], $O_PATH or die "$_[0] cannot be mounted: $!\n";
  return $opened;
}

# This link refers to the opened file, whatever has happened to its path.
sub link_to { "/proc/$$/fd/" . fileno $_[0] }
