# Limits the disk usage of tasks' stdout and stderr by hole punching: old output is deallocated, so the task keeps writing
# and every byte keeps its offset (docs/decisions/0036). There is one rotator per agent; it outlives the agent while
# tasks are still writing.
#
# Environment: SANDBOXES, the directory of all sandboxes; KEEP_BYTES per stream; FALLOCATE, the number of that system
# call; O_NOFOLLOW, the value of that flag; CLAIM, the path of a link that holds the pid of the newest rotator.
# Commands from the agent (rotation.ts) on standard input:
#   watch SANDBOX BYTES               start watching; at first retain up to BYTES, since the submitter may be about to read
#   forget SANDBOX                    stop watching
#   finish SANDBOX                    rotate one last time and stop watching
#   hold SANDBOX STREAM OFFSET BYTES  retain up to BYTES for a reader that is at OFFSET
#   release SANDBOX STREAM            end the hold
# The first failure to punch a hole is reported on standard output.
#
# The link STREAM.dropped records the length of the hole before it is punched (../sandbox/output-file.ts).
use strict;

my ($root, $keep, $claim, $FALLOCATE) = (@ENV{qw(SANDBOXES KEEP_BYTES CLAIM)}, $ENV{FALLOCATE} + 0);
my ($PUNCH_HOLE_KEEP_SIZE, $F_SETLEASE, $F_RDLCK, $SEEK_DATA, $O_RDONLY, $O_WRONLY) = (3, 1024, 0, 3, 0, 1);
my ($O_NONBLOCK, $O_PATH, $O_NOFOLLOW) = (04000, 010000000, $ENV{O_NOFOLLOW} + 0);
my @STREAMS = qw(stdout stderr);
my $TICK_SECONDS = 0.25;
# Each tick checks this many sandboxes in rotation, plus those that were rotated in the previous tick.
my $CHECKS_PER_TICK = 32;
# Holds expire this long after the agent has gone, since all reads go through the agent.
my $HOLD_TICKS = 120 / $TICK_SECONDS;
# For this long after `watch`, output is retained from its start, because its reader may not have arrived yet.
my $YOUNG_TICKS = 2 / $TICK_SECONDS;
my $STEP_BYTES = 65536;
my (%watched, %busy, %holds, @queue, $tick, $buffer, $has_reported);

$0 = 'mesozoo-rotator';
$SIG{$_} = 'IGNORE' for qw(HUP PIPE IO);
write_link($claim, $$);
while (read_commands()) {
  check($_) for select_due();
  select undef, undef, undef, $TICK_SECONDS;
}
# The agent is gone, but its tasks may keep writing. We go on until they have ended, or the next agent's rotator has
# taken over the claim.
my $orphaned_at = $tick;
while (%watched && (readlink($claim) // $$) == $$) {
  %holds = () if $tick == $orphaned_at + $HOLD_TICKS;
  for my $sandbox (select_due()) {
    forget($sandbox) unless grep { is_written($sandbox, $_) || is_large($sandbox, $_) && find_hold($sandbox, $_) } @STREAMS;
    check($sandbox);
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
  my ($command, $sandbox, @rest) = @_;
  if ($command eq 'watch') { $watched{$sandbox} = { since => $tick, bytes => $rest[0] } }
  elsif ($command eq 'hold') { $holds{$sandbox}{ $rest[0] } = [@rest[1, 2]] }
  elsif ($command eq 'release') { delete $holds{$sandbox}{ $rest[0] } }
  else {
    forget($sandbox);
    check($sandbox) if $command eq 'finish';
  }
}

sub forget {
  my ($sandbox) = @_;
  delete $_->{$sandbox} for \%watched, \%busy, \%holds;
}

sub select_due {
  $tick++;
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
  my $blocks = (lstat((locate(@_))[0]))[12];
  return $blocks * 512 > $keep + 2 * $STEP_BYTES;
}

sub punch_hole {
  my ($sandbox, $stream) = @_;
  # The sandbox is gone, or the task has replaced the file, for example with a link.
  my $file = open_output($sandbox, $stream, $O_WRONLY) or return;
  my $size = -s $file;
  my $end = $size - $keep;
  if (my $hold = find_hold($sandbox, $stream)) {
    my ($offset, $bytes) = @$hold;
    $offset = $size - $bytes if $size - $offset > $bytes;
    $end = $offset if $offset < $end;
  }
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

sub find_hold {
  my ($sandbox, $stream) = @_;
  my $watch = $watched{$sandbox} or return;
  return $tick < $watch->{since} + $YOUNG_TICKS ? [0, $watch->{bytes}] : $holds{$sandbox}{$stream};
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
