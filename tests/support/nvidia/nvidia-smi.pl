# A stand-in for nvidia-smi; see nvidia-smi.ts. Usage: nvidia-smi.pl STATE ARGUMENTS...
# Each line of STATE is a kind (host, gpu, mig or app) and NAME=VALUE pairs, separated by tabs.
use strict;

my (%host, @gpus);
open my $state, '<', shift or die "cannot read the state: $!";
while (<$state>) {
  chomp;
  my ($kind, @pairs) = split /\t/;
  my %fields = map { split /=/, $_, 2 } @pairs;
  if ($kind eq 'host') { %host = %fields }
  elsif ($kind eq 'gpu') { push @gpus, { %fields, mig => [], app => [] } }
  else { push @{ $gpus[-1]{$kind} }, \%fields }
}

sub fail { print "$_[1]\n"; exit $_[0] }

sleep 600 if $host{hangs};
fail(9, "NVIDIA-SMI has failed because it couldn't communicate with the NVIDIA driver.")
  if $host{hasNoDriver};
my $arguments = "@ARGV";
if (my ($id) = $arguments =~ /(?:^| )(?:-i |--id=)(\S+)/) {
  @gpus = grep { $id eq $_->{index} || $id eq $_->{uuid} } @gpus;
}
fail(6, 'No devices were found') unless @gpus;

my @lost = grep { $_->{isLost} } @gpus;
print "Unable to determine the device handle for GPU$_->{index}: ",
  substr($_->{'pci.bus_id'}, 4), ": Unknown Error\n" for @lost;
@gpus = grep { !$_->{isLost} } @gpus;

my %aliases = (gpu_uuid => 'uuid', gpu_name => 'name', gpu_bus_id => 'pci.bus_id',
  used_gpu_memory => 'used_memory');

sub get_unit { $_[0] =~ /^utilization/ ? '%' : $_[0] =~ /memory/ ? 'MiB' : '' }

sub format_value {
  my ($row, $name) = @_;
  my $value = $row->{ $aliases{$name} // $name } // '[N/A]';
  my $has_unit = get_unit($name) && $value =~ /^\d/ && $arguments !~ /nounits/;
  return $has_unit ? "$value " . get_unit($name) : $value;
}

sub print_csv {
  my ($list, @rows) = @_;
  my @names = split /,/, $list;
  for my $name (@names) {
    fail(2, qq(Field "$name" is not a valid field to query.))
      if grep { $_ eq $name } split /,/, $host{unknownFields};
  }
  print join(', ', map { get_unit($_) ? "$_ [" . get_unit($_) . ']' : $_ } @names), "\n"
    unless $arguments =~ /noheader/;
  for my $row (@rows) { print join(', ', map { format_value($row, $_) } @names), "\n" }
}

if ($arguments =~ /--query-gpu=(\S+)/) {
  print_csv($1, @gpus);
} elsif ($arguments =~ /--query-compute-apps=(\S+)/) {
  print_csv($1, map { my $gpu = $_; map { +{ %$gpu, %$_ } } @{ $gpu->{app} } } @gpus);
} elsif ($arguments =~ /^(-L|--list-gpus)$/) {
  for my $gpu (@gpus) {
    print "GPU $gpu->{index}: $gpu->{name} (UUID: $gpu->{uuid})\n";
    printf "  MIG %-11s Device %2d: (UUID: %s)\n", @$_{qw(profile index uuid)} for @{ $gpu->{mig} };
  }
} elsif ($arguments =~ /^-q -x/) {
  print qq(<?xml version="1.0" ?>\n<nvidia_smi_log>\n);
  for my $gpu (@gpus) {
    print qq(<gpu id="$gpu->{'pci.bus_id'}">\n<mig_devices>\n);
    print "<mig_device>\n<index>$_->{index}</index>\n<gpu_instance_id>", $_->{index} + 1,
      "</gpu_instance_id>\n<compute_instance_id>0</compute_instance_id>\n</mig_device>\n"
      for @{ $gpu->{mig} };
    print "</mig_devices>\n<uuid>$gpu->{uuid}</uuid>\n</gpu>\n";
  }
  print "</nvidia_smi_log>\n";
} else {
  fail(2, 'Invalid combination of input arguments.');
}
exit(@lost ? 15 : 0);
