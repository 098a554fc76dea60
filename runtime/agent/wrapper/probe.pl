# Part of wrapper.pl: checks a directory with an account's permissions. A launch and a probe
# (../prerequisites/prober.ts) use the same check, so a launch does not fail where a probe succeeds.
use strict;
our %NUMBER;

my ($AT_FDCWD, $AT_STATX_FORCE_SYNC, $STATX_BASIC_STATS) = (-100, 0x2000, 0x7ff);
# EPERM, ENOENT, EACCES, ENOTDIR, ENAMETOOLONG and ELOOP are answers of a sound file system.
my %IS_MISSING = map { $_ => 1 } 1, 2, 13, 20, 36, 40;
# A call that is lost for good must not prevent all later probes.
my $PROBE_SECONDS = 60;
my $statx;

# Enters the directory. Returns nothing, `missing ERRNO` or `broken ERRNO`. A remote file system is made to ask its
# server, because its cache would hide that the server is away.
sub check_directory {
  my ($kind, $path) = @_;
  $statx = "\0" x 256;
  return if chdir $path
    and syscall($NUMBER{statx}, $AT_FDCWD, my $here = '.', $AT_STATX_FORCE_SYNC, $STATX_BASIC_STATS, $statx) == 0;
  my $errno = $! + 0;
  return "broken $errno" unless $IS_MISSING{$errno};
  return $kind eq 'fileSystem' ? () : "missing $errno";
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
