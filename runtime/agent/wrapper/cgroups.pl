# Part of wrapper.pl: manages the command's cgroups. The wrapper creates and removes them, so that they are cleaned up
# even while no agent runs; the wrapper itself stays outside them. runtime/agent/cgroups/ computes these request fields:
#   parents                     CONTROLLER TAB DIRECTORY, joined by tabs; cgroup v2 also has the controller `cgroup`
#   settings, parent_settings   FILE TAB VALUE, joined by tabs; each file name begins with its controller
#   group                       the name of the cgroup under each parent
#   join_files                  instead of the above: the files through which to join another command's cgroups
use strict;
our %NUMBER;

my ($ENOENT, $EINVAL, $O_WRONLY) = (2, 22, 1);
my $ATTEMPTS_MAX = 20;
# More residual memory than this is page cache, not the kernel's per-CPU stock, and must not be charged to the next
# command.
my $LEFT_BYTES_MAX = 2 * 1024 * 1024;
my (%parent, @parents, $group, $created_in, $created_for, @join_files, %counters, $cpu_time);

# Call before the fork. Reusable cgroups are only renamed, which costs a third of creating and removing them.
sub create_cgroups {
  my ($request) = @_;
  my $purpose = "@$request{qw(parents settings owner)}";
  return if defined $group and $purpose eq $created_for and rename_cgroups($request->{group});
  remove_cgroups();
  # The parents differ from the previous command's if, for example, one of the two is revocable under cgroup v1, and so
  # has a parent of its own.
  remove_parents() if $request->{parents} ne $created_in;
  @join_files = map { open_to_write($_) } split /\t/, $request->{join_files};
  # There are no parents for an exec command, which only joins cgroups, or if the agent uses no cgroups.
  return unless length $request->{parents};
  %parent = split /\t/, $request->{parents};
  @parents = keys %{ { reverse %parent } };
  ($group, $created_in, $created_for) = (@$request{qw(group parents)}, $purpose);
  # Retry, because another wrapper may remove the empty parents at any moment.
  my $attempts = 0;
  until (eval { create_in_parents($group, $request->{settings}) }) {
    die "its limits could not be set: $@" if ++$attempts == $ATTEMPTS_MAX;
    eval { create_in_parents('', $request->{parent_settings}) };
  }
  # In cgroup v1, moving a single thread avoids the wait for all CPUs that moving a process requires.
  my $join_file = $parent{cgroup} ? 'cgroup.procs' : 'tasks';
  @join_files = map { open_to_write("$_/$group/$join_file") } @parents;
}

# Call in the child.
sub join_cgroups {
  syswrite $_, '0' or die "its cgroups could not be entered: $!\n" for @join_files;
}

sub create_in_parents {
  my ($name, $settings) = @_;
  mkdir "$_/$name", 0755 or -d "$_/$name" or die "$_/$name: $!\n" for @parents;
  my @settings = split /\t/, $settings;
  while (my ($file, $value) = splice @settings, 0, 2) {
    attach_device_program("$parent{cgroup}/$name", $value), next if $file eq 'devices.program';
    my $handle = open_to_write(control_path($file, $name));
    # cgroup v1 rejects a quota above the agent's own, which applies anyway.
    syswrite $handle, $value or $! == $EINVAL && $file eq 'cpu.cfs_quota_us' or die "$file: $!\n";
  }
  return 1;
}

# The program (device-program.ts) lives as long as the cgroup. With ALLOW_MULTI, the programs of the cgroups above still
# apply, and one that the command attaches below can only deny more.
sub attach_device_program {
  my ($PROG_LOAD, $PROG_ATTACH, $PROGRAM_TYPE, $ATTACH_TYPE, $ALLOW_MULTI) = (5, 8, 15, 6, 2);
  my ($directory, $code, $license) = ($_[0], pack('H*', $_[1]), 'Apache-2.0');
  open my $cgroup, '<', $directory or die "$directory: $!\n";
  my $load = pack 'L L p p', $PROGRAM_TYPE, length($code) / 8, $code, $license;
  my $descriptor = syscall $NUMBER{bpf}, $PROG_LOAD, $load, length $load;
  $descriptor >= 0 and open my $program, '<&=', $descriptor or die "the kernel refuses a BPF program for devices: $!\n";
  my $attach = pack 'L4', fileno $cgroup, $descriptor, $ATTACH_TYPE, $ALLOW_MULTI;
  syscall($NUMBER{bpf}, $PROG_ATTACH, $attach, length $attach) == 0 or die "$directory refuses a BPF program: $!\n";
}

sub rename_cgroups {
  my ($name) = @_;
  my @renamed = grep { rename "$_/$group", "$_/$name" } @parents;
  if (@renamed < @parents) {
    rmdir "$_/$name" for @renamed;
    return 0;
  }
  $group = $name;
  return syswrite $cpu_time //= open_to_write(control_path('cpuacct.usage', $group)), '0';
}

# Returns whether the cgroups are clean enough to reuse. cgroup v2 can neither rename a cgroup nor reset its counters.
sub can_reuse_cgroups {
  return unless defined $group and $parent{cpuacct} and $parent{memory};
  my $left = read_counter('memory.usage_in_bytes');
  my ($limit) = $created_for =~ /limit_in_bytes\t(\d+)/;
  return $left < $LEFT_BYTES_MAX && (!$limit || $left < $limit / 8) && read_counter('pids.current') eq "0\n";
}

# Returns the end of the exit record (runs.ts): `memory=LIMIT,PEAK` in bytes, `processes=LIMIT`, or nothing.
sub exceeded_limits {
  return unless defined $group;
  my $events = read_counter($parent{cgroup} ? 'memory.events' : 'memory.oom_control');
  if ($events =~ /^oom_kill [1-9]/m) {
    # A revocable command (one with idle priority) is the first to be killed when the host lacks memory, and must not
    # fail for that. We report it with the limit 0. Its peak cannot tell the two cases apart: that includes the page
    # cache, and is missing before Linux 5.19. But `oom` counts only the times when its own limit was the cause.
    return 'memory=0,' . (read_counter('memory.peak') + 0) if $events =~ /^oom 0$/m and read_counter('cpu.idle') == 1;
    my @files = $parent{cgroup} ? qw(max peak) : qw(limit_in_bytes max_usage_in_bytes);
    return 'memory=' . join ',', map { read_counter("memory.$_") + 0 } @files;
  }
  return read_counter('pids.events') =~ /^max [1-9]/ ? 'processes=' . (read_counter('pids.max') + 0) : ();
}

# Returns whether there was a process to kill. Forbids forks before the second pass, so that its list of members is
# complete. Without the first pass, a shell would have time to write "Cannot fork" into the task's output.
sub kill_cgroups {
  return unless defined $group;
  return 1 if $parent{cgroup} and eval { syswrite open_to_write(control_path('cgroup.kill', $group)), '1' };
  return unless kill_members();
  eval { syswrite open_to_write(control_path('pids.max', $group)), '0' } if $parent{pids};
  kill_members();
  return 1;
}

sub kill_members {
  my @members = map { split ' ', read_file("$_/cgroup.procs") } map { list_tree("$_/$group") } @parents;
  return kill 'KILL', grep { $_ > 1 } @members;
}

# Returns false while the cgroups contain a process.
sub remove_cgroups {
  ($cpu_time, @join_files, %counters) = ();
  return 1 unless defined $group;
  my @busy = grep { not(rmdir or $! == $ENOENT) } map {"$_/$group"} @parents;
  return 0 if grep { not rmdir } map { list_tree($_) } @busy;
  undef $group;
  return 1;
}

# Called when a wrapper exits, normally with its agent. Fails harmlessly while other commands have cgroups under these parents.
sub remove_parents {
  rmdir for @parents;
}

# Lists a cgroup and the descendants that the command created, deepest first.
sub list_tree {
  my ($directory) = @_;
  opendir my $list, $directory or return;
  return (map({ list_tree("$directory/$_") } grep { !/^\.\.?$/ && -d "$directory/$_" } readdir $list), $directory);
}

# Returns '' if the host has no such file.
sub read_counter {
  my ($file) = @_;
  my $handle = $counters{$file};
  if ($handle) { sysseek $handle, 0, 0 }
  else {
    open $handle, '<:unix', control_path($file, $group) or return '';
    $counters{$file} = $handle;
  }
  sysread $handle, my $text, 256;
  return $text;
}

sub control_path {
  my ($file, $name) = @_;
  my $parent = $parent{ substr $file, 0, index $file, '.' } or return '';
  return "$parent/$name/$file";
}

sub open_to_write {
  my ($path) = @_;
  sysopen my $handle, $path, $O_WRONLY or die "$path: $!\n";
  return $handle;
}

1;
