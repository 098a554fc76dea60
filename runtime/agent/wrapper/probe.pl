# Part of wrapper.pl: checks a directory with an account's permissions. A launch and a probe
# (../prerequisites/prober.ts) use the same check, so a launch does not fail where a probe succeeds.
use strict;
our %NUMBER;

my ($AT_FDCWD, $AT_STATX_FORCE_SYNC, $STATX_BASIC_STATS) = (-100, 0x2000, 0x7ff);
my ($ENOENT, $O_PATH, $AUTOFS_SUPER_MAGIC) = (2, 010000000, 0x187);
# EPERM, ENOENT, EACCES, ENOTDIR, ENAMETOOLONG and ELOOP are answers of a sound file system.
my %IS_MISSING = map { $_ => 1 } 1, 2, 13, 20, 36, 40;
# A call that is lost for good must not prevent all later probes.
my $PROBE_SECONDS = 60;
my $statx;

# Enters the directory. Returns nothing, `missing ERRNO`, `broken ERRNO` or `unmounted MOUNT-POINT`.
sub check_directory {
  my ($kind, $path) = @_;
  return if enter_uncached($path);
  # NFS remembers for about 30 s that a name was missing, or which directory it named, although another host has created
  # it since. It forgets that when it sees that the parent has changed. So we try again, and open each ancestor.
  my @names = split_path($path);
  while (defined(my $name = shift @names)) {
    opendir my $parent, '.';
    next if enter_uncached($name);
    my $errno = $! + 0;
    return "broken $errno" unless $IS_MISSING{$errno};
    if ($errno == $ENOENT and defined(my $target = readlink $name)) {
      unshift @names, split_path($target);
      next;
    }
    # autofs answers ENOENT if a mount fails. The name is the user's, and must not break the reply's line.
    return 'unmounted ' . (readlink('/proc/self/cwd') . "/$name") =~ s{^//}{/}r =~ tr/ -~/?/cr
      if $errno == $ENOENT and is_autofs($name);
    return $kind eq 'fileSystem' ? () : "missing $errno";
  }
  return;
}

# A remote file system is made to ask its server, because its cache would hide that the server is away.
sub enter_uncached {
  $statx = "\0" x 256;
  return chdir($_[0]) && syscall($NUMBER{statx}, $AT_FDCWD, my $here = '.', $AT_STATX_FORCE_SYNC, $STATX_BASIC_STATS, $statx) == 0;
}

sub split_path { return $_[0] =~ m{^/|[^/]+}g }

# The key of a direct map is itself on autofs. That of an indirect map may not exist, and then its parent is.
sub is_autofs {
  my ($name, $statfs, $handle) = ($_[0], "\0" x 256);
  sysopen $handle, $name, $O_PATH or sysopen $handle, '.', $O_PATH or return;
  syscall($NUMBER{fstatfs}, fileno $handle, $statfs);
  # The type is the first field. It has 64 bits, except on s390x.
  return grep { unpack($_, $statfs) == $AUTOFS_SUPER_MAGIC } 'Q', 'L';
}

# Runs in the child of a launch.
sub require_directories {
  my ($uid, @checks) = @_;
  reply("checking $$");
  set_uids(-1, $uid, -1) if defined $uid;
  while (my ($index, $kind, $path) = splice @checks, 0, 3) {
    my $verdict = check_directory($kind, $path) or next;
    reply("lacks $index $verdict");
    die "the directory $path does not exist or is not accessible\n";
  }
  set_uids(-1, 0, -1) if defined $uid;
}

# Replies with a verdict, or with `has FINGERPRINT`, which is empty without the marker file. The action is a kind of
# prerequisite, or `remove` for the marker file.
sub run_probe {
  my ($owner, $action, $path, $marker) = @_;
  $0 = 'mesozoo-probe';
  restore_signals();
  alarm $PROBE_SECONDS;
  set_uids(-1, leave_agent_account(split ' ', $owner), -1) if $owner;
  my $verdict = check_directory($action, $path);
  my ($inode, $changed_s, $changed_ns, $modified_s, $modified_ns) = unpack '@32 Q @96 q L @112 q L', $statx;
  my $fingerprint = join ':', $inode, $changed_s * 1_000_000_000 + $changed_ns, $modified_s * 1_000_000_000 + $modified_ns;
  unlink $marker if $action eq 'remove' and not $verdict;
  reply($verdict // 'has ' . (!length $marker || lstat($marker) ? $fingerprint : ''));
  exit;
}

1;
