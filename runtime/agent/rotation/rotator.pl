# Limits the disk usage of services' stdout and stderr by hole punching: old output is deallocated, so the task keeps writing
# and every byte keeps its offset (docs/design/agents.md#output-and-disk-space). There is one rotator per agent; it
# outlives the agent while tasks are still writing.
#
# Environment: SANDBOXES, the directory of all sandboxes; FALLOCATE, the number of that system call; O_NOFOLLOW, the
# value of that flag; CLAIM, the path of a link that holds the pid of the newest rotator.
# Commands from the agent (rotation.ts) on standard input:
#   watch SANDBOX BYTES   start watching, and keep the last BYTES of each stream
#   finish SANDBOX        rotate one last time and stop watching
# The first failure to punch a hole is reported on standard output.
#
# The link STREAM.dropped records the length of the hole before it is punched (../sandbox/output-file.ts).
use strict;

my ($root, $claim, $FALLOCATE) = (@ENV{qw(SANDBOXES CLAIM)}, $ENV{FALLOCATE} + 0);
my ($PUNCH_HOLE_KEEP_SIZE, $F_SETLEASE, $F_RDLCK, $SEEK_DATA, $O_RDONLY, $O_WRONLY) = (3, 1024, 0, 3, 0, 1);
my ($O_NONBLOCK, $O_PATH, $O_NOFOLLOW) = (04000, 010000000, $ENV{O_NOFOLLOW} + 0);
my @STREAMS = qw(stdout stderr);
my $TICK_SECONDS = 0.25;
# Each tick checks this many sandboxes in rotation, plus those that were rotated in the previous tick.
my $CHECKS_PER_TICK = 32;
my $STEP_BYTES = 65536;
my (%watched, %busy, @queue, $buffer, $has_reported);

$0 = 'mesozoo-rotator';
$SIG{$_} = 'IGNORE' for qw(HUP PIPE IO);
write_link($claim, $$);
while (read_commands()) {
  check($_) for select_due();
  select undef, undef, undef, $TICK_SECONDS;
}
# The agent is gone, but its tasks may keep writing. We go on until they have ended, or the next agent's rotator has
# taken over the claim.
while (%watched && (readlink($claim) // $$) == $$) {
  for my $sandbox (select_due()) {
    my $is_written = grep { is_written($sandbox, $_) } @STREAMS;
    check($sandbox);
    forget($sandbox) unless $is_written;
  }
  select undef, undef, undef, $TICK_SECONDS if %watched;
}

# Blocks only while no sandbox is watched. Returns false when the agent is gone.
sub read_commands {
  my $timeout = %watched ? 0 : undef;
  while (select(my $input = "\1", undef, undef, $timeout) > 0) {
    sysread STDIN, $buffer, 65536, length $buffer or return 0;
    my @lines = split /\n/, $buffer, -1;
    $buffer = pop @lines;
    apply_command(split ' ') for @lines;
    $timeout = 0;
  }
  return 1;
}

sub apply_command {
  my ($command, $sandbox, $bytes) = @_;
  if ($command eq 'watch') { ($watched{$sandbox}, $busy{$sandbox}) = ($bytes, 1) }
  elsif ($watched{$sandbox}) {
    check($sandbox);
    forget($sandbox);
  }
}

sub forget {
  my ($sandbox) = @_;
  delete $_->{$sandbox} for \%watched, \%busy;
}

sub select_due {
  @queue = keys %watched unless @queue;
  my %due = (%busy, map { $_ => 1 } splice @queue, 0, $CHECKS_PER_TICK);
  %busy = ();
  return grep { $watched{$_} } keys %due;
}

sub check {
  my ($sandbox) = @_;
  punch_hole($sandbox, $_) for grep { is_large($sandbox, $_) } @STREAMS;
}

# Returns the paths of the output file and of its link (../sandbox/layout.ts).
sub locate {
  my ($sandbox, $stream) = @_;
  return "$root/work/$sandbox/$stream", "$root/work/$sandbox\@$stream.dropped" if -d "$root/work/$sandbox";
  return "$root/$sandbox/work/$stream", "$root/$sandbox/$stream.dropped";
}

sub is_large {
  my ($sandbox) = @_;
  my $blocks = (lstat((locate(@_))[0]))[12];
  return $blocks * 512 > $watched{$sandbox} + 2 * $STEP_BYTES;
}

sub punch_hole {
  my ($sandbox, $stream) = @_;
  # The sandbox is gone, or the task has replaced the file, for example with a link.
  my $file = open_output($sandbox, $stream, $O_WRONLY) or return;
  my $end = (-s $file) - $watched{$sandbox};
  $end -= $end % $STEP_BYTES;
  my $record = (locate($sandbox, $stream))[1];
  # Check the file, not the record: the task may have truncated it since, as `echo >/dev/stdout` does.
  return if $end <= sysseek $file, 0, $SEEK_DATA;
  my $before = readlink($record) // 0;
  write_link($record, $end) or return;
  if (syscall($FALLOCATE, fileno $file, $PUNCH_HOLE_KEEP_SIZE, 0, $end + 0) == 0) {
    $busy{$sandbox} = 1;
    return;
  }
  syswrite STDOUT, "$!" unless $has_reported++;
  # The file system cannot punch holes. Nothing was dropped, so we restore the record.
  write_link($record, $before);
}

# Opens only a regular file of the task's account, by the same steps as ../sandbox/task-directory.ts, which says why.
sub open_output {
  my ($sandbox, $stream, $mode) = @_;
  my ($path) = locate($sandbox, $stream);
  my $owner = (lstat $path =~ s{/[^/]*$}{}r)[4] // return;
  sysopen my $found, $path, $O_PATH | $O_NOFOLLOW or return;
  return unless -f $found and ((stat _)[4] == $owner or $owner == $>);
  sysopen my $file, '/proc/self/fd/' . fileno $found, $mode | $O_NONBLOCK or return;
  return $file;
}

# A read lease is refused while any process has the file open for writing, whichever executor runs the task.
sub is_written {
  my $file = open_output(@_, $O_RDONLY) or return 0;
  return !fcntl $file, $F_SETLEASE, $F_RDLCK;
}

# Stores the text as a symbolic link: a short link needs no data block, so this works on a full disk.
sub write_link {
  my ($path, $text) = @_;
  return symlink($text, "$path.$$") && rename "$path.$$", $path;
}
