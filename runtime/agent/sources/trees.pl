# Moves directory trees between the cache of sources and a sandbox. manifest.ts describes the cache's files, and
# trees.ts is the client. It is Perl because it starts in milliseconds, and needs four system calls for a file.
#
#   perl trees.pl NUMBERS OWNER CACHE NAME ACTION FILE...
#
# It starts as the agent in the tree's directory, opens the cache, and then becomes the account OWNER (`UID GID GROUP...`,
# or empty for the agent's own). NAME is that of the tree's sandbox. FILEs are in the directory CACHE.
#   copy MANIFEST...          creates the entries, of which the first with a path wins
#   prune MANIFEST...         removes the entries that are still as `copy` has created them
#   pack MANIFEST DATA HEADER stores the tree in two new files; HEADER is the manifest's first field
use strict;

my ($numbers, $owner, $cache_path, $sandbox, $action, @files) = @ARGV;
our %NUMBER = map { /(.*)=(.*)/ ? ($1, $2 + 0) : () } split ' ', $numbers;
require(__FILE__ =~ s{[^/]*$}{../wrapper/inheritance.pl}r);

my ($AT_FDCWD, $O_RDONLY, $O_NEW, $O_NONBLOCK, $EEXIST) = (-100, 0, 0301, 04000, 17);
my ($BLOCK_BYTES, $PIECE_BYTES, $OPEN_PACKS_MAX) = (4096, 4 << 20, 100);
# A file system that can share blocks between files does so only for aligned ranges.
my $ALIGNED_FROM_BYTES = 64 << 10;
# The install's output, and the download caches that package managers keep in its HOME.
my %NOT_PACKED = map { $_ => 1 }
  qw(stdout stderr .npm .pnpm-store .local/share/pnpm/store), map {".cache/$_"} qw(node-gyp pip pnpm uv);
my (@pack_names, $packed_sandbox, %descriptors);

umask 0;
opendir my $cache, $cache_path or die "$cache_path: $!\n";
my $header = $action eq 'pack' && pop @files;
my @handles = map { open my $handle, $action eq 'pack' ? '>' : '<', "$cache_path/$_" or die "$_: $!\n"; $handle } @files;
chmod 0644, @handles if $action eq 'pack';
enter_account(leave_agent_account(split ' ', $owner)) if $owner;
$/ = "\0";
my %actions = (copy => \&copy_trees, prune => \&prune_trees, pack => \&pack_tree);
$actions{$action}->(@handles);

# Calls `visit` for each entry, and skips the contents of a directory for which that returns false.
sub visit_entries {
  my ($manifest, $visit) = @_;
  chomp((my $packs, $packed_sandbox) = map { scalar readline $manifest } 1, 2);
  (undef, @pack_names) = split ' ', $packs;
  my %skipped;
  while (defined(my $head = readline $manifest)) {
    my ($path, $detail) = (scalar readline($manifest), scalar readline($manifest));
    chomp($head, $path, $detail);
    my ($kind, $mode, $mtime) = split ' ', $head;
    my $is_skipped = %skipped && $skipped{ substr $path, 0, 1 + rindex $path, '/' };
    $is_skipped ||= !$visit->($kind, oct($mode), $mtime, $path, $detail);
    $skipped{"$path/"} = 1 if $is_skipped and $kind eq 'directory';
  }
}

sub copy_trees {
  my $is_overlay;
  for my $manifest (@_) {
    visit_entries($manifest, sub {
      my ($kind, $mode, $mtime, $path, $detail) = @_;
      if ($kind eq 'directory') { return 1 if mkdir $path, $mode | 0700 }
      elsif ($kind eq 'link') { return 1 if symlink relocate($detail), $path }
      elsif ((my $file = syscall $NUMBER{openat}, $AT_FDCWD, $path, $O_NEW, $mode) >= 0) {
        $kind eq 'file' ? copy_extents($file, $path, $detail) : write_text($file, $path, read_text($kind, $detail));
        syscall $NUMBER{utimensat}, $file, 0, my $times = pack('q4', $mtime, 0, $mtime, 0), 0;
        return syscall($NUMBER{close}, $file) == 0 || die "$path: $!\n";
      }
      $is_overlay && $! == $EEXIST or die "$path: $!\n";
      return lstat($path) && -d _;
    });
    $is_overlay = 1;
  }
}

sub copy_extents {
  my ($file, $path, $extents) = @_;
  my @numbers = split ' ', $extents;
  while (my ($index, $offset, $length) = splice @numbers, 0, 3) {
    my ($pack, $position) = (open_pack($index), pack 'q', $offset);
    while ($length > 0) {
      my $count = syscall $NUMBER{copy_file_range}, $pack, $position, $file, 0, $length + 0, 0;
      # Some file systems and system call filters lack the call that shares blocks.
      $count = syscall $NUMBER{sendfile}, $file, $pack, $position, $length + 0 if $count < 0;
      $count > 0 or die $count ? "$path: $!\n" : "$path: the cache is damaged\n";
      $length -= $count;
    }
  }
}

sub write_text {
  my ($file, $path, $text) = @_;
  syscall($NUMBER{write}, $file, $text, length $text) == length $text or die "$path: it could not be written ($!)\n";
}

sub read_text {
  my ($kind, $detail) = @_;
  return $kind eq 'text' ? "$detail" : relocate(read_pack(split ' ', $detail));
}

# Makes the absolute paths into the sandbox of an install lead into the task's. The two differ only in their names.
sub relocate {
  my ($text) = @_;
  return length $packed_sandbox ? $text =~ s/\Q$packed_sandbox\E/$sandbox/gr : $text;
}

sub open_pack {
  my $name = $pack_names[ $_[0] ];
  return $descriptors{$name} if exists $descriptors{$name};
  if (keys %descriptors == $OPEN_PACKS_MAX) {
    syscall $NUMBER{close}, $_ for values %descriptors;
    %descriptors = ();
  }
  my $descriptor = syscall $NUMBER{openat}, fileno $cache, $name, $O_RDONLY;
  $descriptor >= 0 or die "the cache is damaged: $!\n";
  return $descriptors{$name} = $descriptor;
}

sub read_pack {
  my ($index, $offset, $length) = @_;
  my $bytes = "\0" x $length;
  syscall($NUMBER{pread}, open_pack($index), $bytes, $length + 0, $offset + 0) == $length or die "the cache is damaged\n";
  return $bytes;
}

# The task may have put a link or a mount in a directory's place, and the same files may be behind that.
sub prune_trees {
  my ($device) = stat '.';
  my @directories;
  for my $manifest (reverse @_) {
    visit_entries($manifest, sub {
      my ($kind, undef, $mtime, $path, $detail) = @_;
      my @status = lstat $path or return;
      return if $status[0] != $device;
      return -d _ && push @directories, $path if $kind eq 'directory';
      unlink $path if $kind eq 'link' ? -l _ && readlink($path) eq relocate($detail)
        : -f _ && $status[9] == $mtime && has_content($path, $kind, $detail);
    });
  }
  rmdir for sort { length $b <=> length $a } @directories;
}

sub has_content {
  my ($path, $kind, $detail) = @_;
  sysopen my $file, $path, $O_RDONLY | $O_NONBLOCK or return;
  my $continues_with = sub { sysread($file, my $found, length $_[0]) // return; $found eq $_[0] };
  my @numbers = $kind eq 'file' ? split ' ', $detail : ();
  return if $kind ne 'file' and not $continues_with->(read_text($kind, $detail));
  while (my ($index, $offset, $length) = splice @numbers, 0, 3) {
    for (; $length > 0; $offset += $PIECE_BYTES, $length -= $PIECE_BYTES) {
      $continues_with->(read_pack($index, $offset, $length < $PIECE_BYTES ? $length : $PIECE_BYTES)) or return;
    }
  }
  return (sysread($file, my $more, 1) // 1) == 0;
}

sub pack_tree {
  my ($manifest, $data) = @_;
  print $manifest "$header\0$sandbox\0";
  pack_directory($manifest, $data, '');
  for my $handle ($manifest, $data) {
    # Turning the buffer off flushes it.
    select((select($handle), $| = 1)[0]);
    syscall($NUMBER{fsync}, fileno $handle) == 0 and close $handle or die "the cache: $!\n";
  }
}

sub pack_directory {
  my ($manifest, $data, $prefix) = @_;
  opendir my $directory, "./$prefix" or die "$prefix: $!\n";
  for my $name (sort grep { $_ ne '.' and $_ ne '..' } readdir $directory) {
    my $path = "$prefix$name";
    next if $NOT_PACKED{$path};
    my ($mode, $size, $mtime) = (lstat $path)[2, 7, 9] or die "$path: $!\n";
    my ($kind, $detail) = -d _ ? 'directory' : -l _ ? ('link', readlink $path) : -f _ ? pack_file($data, $path, $size) : next;
    printf $manifest "%s %o %d\0%s\0%s\0", $kind, $mode & 0777, $mtime, $path, $detail;
    pack_directory($manifest, $data, "$path/") if $kind eq 'directory';
  }
}

# A text that names the install's sandbox, as the scripts of a virtual environment do, is a template.
sub pack_file {
  my ($data, $path, $size) = @_;
  sysopen my $file, $path, $O_RDONLY | $O_NONBLOCK | $NUMBER{O_NOFOLLOW} or die "$path: $!\n";
  print $data "\0" x (-tell($data) % $BLOCK_BYTES) if $size >= $ALIGNED_FROM_BYTES;
  my ($offset, $kind) = (tell $data, 'file');
  while (sysread($file, my $piece, $size < $PIECE_BYTES ? $size : $PIECE_BYTES) // die "$path: $!\n") {
    $kind = 'template' if length $piece == $size and index($piece, $sandbox) >= 0 and index($piece, "\0") < 0;
    print $data $piece or die "the cache: $!\n";
  }
  return ($kind, join ' ', 0, $offset, tell($data) - $offset);
}
