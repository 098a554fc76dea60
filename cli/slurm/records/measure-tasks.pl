# Runs inside a job on one of its nodes, and prints the usage of each task there (usage.ts). A line has:
#   STEP RANK VIRTUAL_KIB RESIDENT_KIB PEAK_RESIDENT_KIB PAGE_FAULTS CPU_TICKS READ_BYTES WRITTEN_BYTES PID,PID...
use strict;

my $PIDS_MAX = 20;
my (%usage, %pids);
opendir my $processes, '/proc' or die "/proc: $!\n";
for my $pid (grep { /^\d+$/ and $_ != $$ } readdir $processes) {
  my %env = map { /^([^=]+)=(.*)/s } split /\0/, read_file($pid, 'environ');
  next if $env{MESOZOO_ATTEMPT_ID} ne $ENV{MESOZOO_ATTEMPT_ID};
  my $task = $env{MESOZOO_STEP} =~ /^\d+$/ ? "$env{MESOZOO_STEP} " . int $env{SLURM_PROCID} : 'batch 0';
  my %field = (read_file($pid, 'status') . read_file($pid, 'io')) =~ /^(\w+):\s+(\d+)/mg;
  # Indexed as in proc(5), minus three. Faults and times include the children that have ended.
  my @stat = split ' ', read_file($pid, 'stat') =~ s/.*\) //sr;
  my @amounts = (@field{qw(VmSize VmRSS VmHWM)}, $stat[9] + $stat[10],
    $stat[11] + $stat[12] + $stat[13] + $stat[14], @field{qw(rchar wchar)});
  $usage{$task}[$_] += $amounts[$_] for 0 .. $#amounts;
  push @{ $pids{$task} }, $pid if @{ $pids{$task} //= [] } < $PIDS_MAX;
}
print join(' ', $_, @{ $usage{$_} }, join ',', @{ $pids{$_} }), "\n" for keys %usage;

sub read_file {
  open my $file, '<', "/proc/$_[0]/$_[1]" or return '';
  local $/;
  return scalar readline $file;
}
