# Keeps the stdout and stderr of tasks bounded: what is old is cut out of the file as a hole, so the task writes on and
# every byte keeps its offset (docs/decisions/0036). One for each agent, which it outlives while its tasks write.
#
# From the environment: SANDBOXES, their directory; KEEP_BYTES of each stream; FALLOCATE, the number of that system call;
# OPEN_FLAGS, O_NOFOLLOW and O_NONBLOCK; CLAIM, the path of a link that names the newest rotator.
# Lines from the agent (rotation.ts) on standard input:
#   watch SANDBOX BYTES               at first keep up to BYTES: whoever has submitted it may be about to read
#   forget SANDBOX
#   finish SANDBOX                    cut it a last time, and forget it
#   hold SANDBOX STREAM OFFSET BYTES  somebody has yet to read from OFFSET on: keep up to BYTES for him
#   release SANDBOX STREAM
# On standard output it says, once, why a file cannot be cut.
#
# The link SANDBOX/STREAM.dropped says how many bytes are gone, before they go (../processes/output-file.ts).
use strict;

my ($root, $keep, $claim, $FALLOCATE) = (@ENV{qw(SANDBOXES KEEP_BYTES CLAIM)}, $ENV{FALLOCATE} + 0);
my ($PUNCH_HOLE_KEEP_SIZE, $F_SETLEASE, $F_RDLCK, $SEEK_DATA, $O_RDONLY, $O_WRONLY) = (3, 1024, 0, 3, 0, 1);
my @STREAMS = qw(stdout stderr);
my $TICK_SECONDS = 0.25;
# At each tick so many sandboxes in turn, and those that were cut at the last one.
my $LOOKS_PER_TICK = 32;
# Without an agent nobody reads; it may be back by then.
my $HOLD_TICKS = 120 / $TICK_SECONDS;
my $YOUNG_TICKS = 2 / $TICK_SECONDS;
my $STEP_BYTES = 65536;
my (%watched, %busy, %holds, @turn, $tick, $heard, $has_complained);

$0 = 'mesozoo-rotator';
$SIG{$_} = 'IGNORE' for qw(HUP PIPE IO);
note($claim, $$);
while (hear_agent()) {
  look($_) for due();
  select undef, undef, undef, $TICK_SECONDS;
}
my $alone_since = $tick;
while (%watched && (readlink($claim) // $$) == $$) {
  %holds = () if $tick == $alone_since + $HOLD_TICKS;
  for my $sandbox (due()) {
    forget($sandbox) unless grep { is_written($sandbox, $_) || is_large($sandbox, $_) && hold_of($sandbox, $_) } @STREAMS;
    look($sandbox);
  }
  select undef, undef, undef, $TICK_SECONDS if %watched;
}

# Waits only while there is nothing to watch. False when the agent is gone.
sub hear_agent {
  my $patience = %watched ? 0 : undef;
  while (select(my $input = "\1", undef, undef, $patience) > 0) {
    sysread STDIN, $heard, 65536, length $heard or return 0;
    my @lines = split /\n/, $heard, -1;
    $heard = pop @lines;
    obey(split ' ') for @lines;
    $patience = 0;
  }
  return 1;
}

sub obey {
  my ($what, $sandbox, @rest) = @_;
  if ($what eq 'watch') { $watched{$sandbox} = { since => $tick, bytes => $rest[0] } }
  elsif ($what eq 'hold') { $holds{$sandbox}{ $rest[0] } = [@rest[1, 2]] }
  elsif ($what eq 'release') { delete $holds{$sandbox}{ $rest[0] } }
  else {
    forget($sandbox);
    look($sandbox) if $what eq 'finish';
  }
}

sub forget {
  my ($sandbox) = @_;
  delete $_->{$sandbox} for \%watched, \%busy, \%holds;
}

sub due {
  $tick++;
  @turn = keys %watched unless @turn;
  my %due = (%busy, map { $_ => 1 } splice @turn, 0, $LOOKS_PER_TICK);
  %busy = ();
  return grep { $watched{$_} } keys %due;
}

sub look {
  my ($sandbox) = @_;
  cut($sandbox, $_) for grep { is_large($sandbox, $_) } @STREAMS;
}

sub is_large {
  my ($sandbox, $stream) = @_;
  my $blocks = (lstat "$root/$sandbox/work/$stream")[12];
  return $blocks * 512 > $keep + 2 * $STEP_BYTES;
}

sub cut {
  my ($sandbox, $stream) = @_;
  my $file = open_output($sandbox, $stream, $O_WRONLY) or return;
  my $size = -s $file;
  my $end = $size - $keep;
  if (my $hold = hold_of($sandbox, $stream)) {
    my ($offset, $bytes) = @$hold;
    $offset = $size - $bytes if $size - $offset > $bytes;
    $end = $offset if $offset < $end;
  }
  $end -= $end % $STEP_BYTES;
  my $note = "$root/$sandbox/$stream.dropped";
  # The file is asked, not the note: the task may have emptied it since, as `echo >/dev/stdout` does.
  return if $end <= sysseek $file, 0, $SEEK_DATA;
  my $before = readlink($note) // 0;
  note($note, $end) or return;
  if (syscall($FALLOCATE, fileno $file, $PUNCH_HOLE_KEEP_SIZE, 0, $end + 0) == 0) {
    $busy{$sandbox} = 1;
    return;
  }
  syswrite STDOUT, "$!" unless $has_complained++;
  note($note, $before);
}

sub hold_of {
  my ($sandbox, $stream) = @_;
  my $watch = $watched{$sandbox} or return;
  return $tick < $watch->{since} + $YOUNG_TICKS ? [0, $watch->{bytes}] : $holds{$sandbox}{$stream};
}

# The task owns the directory: what it may have put there instead of its output is left alone.
sub open_output {
  my ($sandbox, $stream, $mode) = @_;
  sysopen my $file, "$root/$sandbox/work/$stream", $mode + $ENV{OPEN_FLAGS} or return;
  return -f $file && (stat _)[3] == 1 ? $file : undef;
}

# A lease is refused while anybody has the file open for writing, whatever runs the task.
sub is_written {
  my $file = open_output(@_, $O_RDONLY) or return 0;
  return !fcntl $file, $F_SETLEASE, $F_RDLCK;
}

# A short link needs no block of a disk that is full.
sub note {
  my ($path, $text) = @_;
  return symlink($text, "$path.$$") && rename "$path.$$", $path;
}
