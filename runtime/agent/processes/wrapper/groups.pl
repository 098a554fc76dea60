# Part of wrapper.pl: the cgroups of its command. The wrapper makes and removes them, so that they go with the command also
# while no agent runs; itself it stays outside. runtime/agent/cgroups/ says where they lie and what is written there:
#   parents                     CONTROLLER TAB DIRECTORY, joined by tabs; version 2 has the controller `cgroup` too
#   settings, parent_settings   FILE TAB VALUE, joined by tabs; the name of a file begins with its controller
#   group                       the name below each parent
#   entrances                   instead of these: the files by which it enters the groups of another command
use strict;

my ($ENOENT, $EINVAL, $O_WRONLY) = (2, 22, 1);
my $TRIES = 20;
# More than this is not what the kernel keeps in stock, but files: they must not count against the next command.
my $LEFT_BYTES_MAX = 2 * 1024 * 1024;
my (%parent, @parents, $group, $made_in, $made_for, @entrances, %counters, $cpu_time);

# Before the fork. Groups that were kept only get a new name: that costs a third of making and removing them.
sub make_groups {
  my ($order) = @_;
  my $purpose = "@$order{qw(parents settings owner)}";
  return if defined $group and $purpose eq $made_for and rename_groups($order->{group});
  remove_groups();
  remove_parents() if $order->{parents} ne $made_in;
  @entrances = map { open_to_write($_) } split /\t/, $order->{entrances};
  return unless length $order->{parents};
  %parent = split /\t/, $order->{parents};
  @parents = keys %{ { reverse %parent } };
  ($group, $made_in, $made_for) = (@$order{qw(group parents)}, $purpose);
  # The last one out removes the parents, and may do so at any moment.
  my $tries = 0;
  until (eval { make_below($group, $order->{settings}) }) {
    die "its limits could not be set: $@" if ++$tries == $TRIES;
    eval { make_below('', $order->{parent_settings}) };
  }
  # A thread that moves itself need not wait for all processors, as a process must.
  my $entrance = $parent{cgroup} ? 'cgroup.procs' : 'tasks';
  @entrances = map { open_to_write("$_/$group/$entrance") } @parents;
}

# In the child.
sub enter_groups {
  syswrite $_, '0' or die "its cgroups could not be entered: $!\n" for @entrances;
}

sub make_below {
  my ($name, $settings) = @_;
  mkdir "$_/$name", 0755 or -d "$_/$name" or die "$_/$name: $!\n" for @parents;
  my @settings = split /\t/, $settings;
  while (my ($file, $value) = splice @settings, 0, 2) {
    my $handle = open_to_write(path_of($file, $name));
    # Version 1 refuses a quota above that of the agent itself, which holds anyway.
    syswrite $handle, $value or $! == $EINVAL && $file eq 'cpu.cfs_quota_us' or die "$file: $!\n";
  }
  return 1;
}

sub rename_groups {
  my ($name) = @_;
  my @renamed = grep { rename "$_/$group", "$_/$name" } @parents;
  if (@renamed < @parents) {
    rmdir "$_/$name" for @renamed;
    return 0;
  }
  $group = $name;
  return syswrite $cpu_time //= open_to_write(path_of('cpuacct.usage', $group)), '0';
}

# Whether they are as good as new. Version 2 can neither rename a group nor reset what it has counted.
sub can_keep_groups {
  return unless defined $group and $parent{cpuacct} and $parent{memory};
  my $left = counter('memory.usage_in_bytes');
  my ($limit) = $made_for =~ /limit_in_bytes\t(\d+)/;
  return $left < $LEFT_BYTES_MAX && (!$limit || $left < $limit / 8) && counter('pids.current') eq "0\n";
}

# For the note of its end (runs.ts): `memory=LIMIT,PEAK` in bytes, `processes=LIMIT`, or nothing.
sub limits_met {
  return unless defined $group;
  if (counter($parent{cgroup} ? 'memory.events' : 'memory.oom_control') =~ /^oom_kill [1-9]/m) {
    my @files = $parent{cgroup} ? qw(max peak) : qw(limit_in_bytes max_usage_in_bytes);
    return 'memory=' . join ',', map { counter("memory.$_") + 0 } @files;
  }
  return counter('pids.events') =~ /^max [1-9]/ ? 'processes=' . (counter('pids.max') + 0) : ();
}

# Says whether there was anybody. First nobody may fork any more, so that the list is whole.
sub kill_groups {
  return unless defined $group;
  return 1 if $parent{cgroup} and eval { syswrite open_to_write(path_of('cgroup.kill', $group)), '1' };
  eval { syswrite open_to_write(path_of('pids.max', $group)), '0' } if $parent{pids};
  my @members = map { split ' ', content_of("$_/cgroup.procs") } map { tree_of("$_/$group") } @parents;
  return kill 'KILL', grep { $_ > 1 } @members;
}

# False while somebody is in them.
sub remove_groups {
  ($cpu_time, @entrances, %counters) = ();
  return 1 unless defined $group;
  my @busy = grep { not(rmdir or $! == $ENOENT) } map {"$_/$group"} @parents;
  return 0 if grep { not rmdir } map { tree_of($_) } @busy;
  undef $group;
  return 1;
}

# The kernel refuses while other commands have their groups there.
sub remove_parents {
  rmdir for @parents;
}

# With the groups that the command has made itself, the lowest first.
sub tree_of {
  my ($directory) = @_;
  opendir my $list, $directory or return;
  return (map({ tree_of("$directory/$_") } grep { !/^\.\.?$/ && -d "$directory/$_" } readdir $list), $directory);
}

# Empty where the machine has no such file.
sub counter {
  my ($file) = @_;
  my $handle = $counters{$file};
  if ($handle) { sysseek $handle, 0, 0 }
  else {
    open $handle, '<:unix', path_of($file, $group) or return '';
    $counters{$file} = $handle;
  }
  sysread $handle, my $text, 256;
  return $text;
}

sub path_of {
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
