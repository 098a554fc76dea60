# Lists or reads a path below the working directory, for closed-files.ts. Names and data are printed in hex.
#
#   perl closed-files.pl list PATH AFTER COUNT   prints the entry of PATH, and those in it whose names follow AFTER
#   perl closed-files.pl read PATH OFFSET COUNT  prints the entry of PATH, and its bytes
use strict;

my ($operation, $path, $from, $count) = @ARGV;
my $O_PATH = 010000000;

# The location is checked after the lookup, because the container can replace a link at any moment.
sysopen my $opened, $path, $O_PATH or die "$!\n";
my $found = "/proc/$$/fd/" . fileno $opened;
index(readlink($found) . '/', readlink('/proc/self/cwd') . '/') == 0
  or die "it is outside the task's directory, sandbox and volumes\n";
die "it is not a regular file\n" if $operation eq 'read' && !-f $found;
# Perl's stat has only whole seconds, and a copy compares these times with those of the account's reader.
my %modified = split /\0/, `find -H $found -maxdepth 1 -printf '/%P\\0%T@\\0' 2>/dev/null`;
print_entry('.', $modified{'/'}, stat $found);
if ($operation eq 'read') {
  open my $file, '<', $found or die "$!\n";
  seek $file, $from, 0 and defined read $file, my $data, $count or die "$!\n";
  print unpack('H*', $data), "\n";
} elsif (-d $found) {
  opendir my $directory, $found or die "$!\n";
  my %shown = map { $_ => escape_invalid($_) } grep { !/\A\.\.?\z/ } readdir $directory;
  my @names = sort { $shown{$a} cmp $shown{$b} or $b cmp $a } grep { $shown{$_} gt $from } keys %shown;
  print_entry($_, $modified{"/$_"}, lstat "$found/$_") for splice @names, 0, $count;
}

# The caller continues a listing after the name that it has shown, which is that of file-names.ts.
sub escape_invalid {
  my $text = my $name = shift;
  return $name if utf8::decode($text) && $text !~ /[^\0-\x{D7FF}\x{E000}-\x{10FFFF}]/;
  return $name =~ s/([\x80-\xff])/sprintf '\\x%X', ord $1/ger;
}

sub print_entry {
  my ($name, $time, @stat) = @_;
  printf "%s %u %u %u %d %d\n", unpack('H*', $name), @stat[2, 7, 1], $time =~ /(.+)\.(\d{9})/;
}
