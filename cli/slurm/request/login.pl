# Runs a batch script with its account's login environment, as Slurm does with su(1), which needs root.
#
#   perl login.pl SECONDS MODE NAMES PROGRAM [ARGUMENT...]
#
# MODE is L for a login shell, and S for a plain one. The job's variables win over the login's, except those in the
# comma-separated NAMES, which only have a default. If the shell gives no environment, the job runs with a warning.
use strict;

my ($seconds, $mode, $names, @argv) = @ARGV;
my %has_default = map { $_ => 1 } split /,/, $names;
my ($user, $home, $shell) = (getpwuid $<)[0, 7, 8];
my %login;
if (defined $user) {
  $shell ||= '/bin/sh';
  %login = (read_system_variables(), HOME => $home, USER => $user, LOGNAME => $user, SHELL => $shell);
  # An account that cannot log in has no profile.
  %login = (%login, run_shell()) unless $shell =~ m{/(nologin|false)$};
}
delete @login{qw(PWD OLDPWD SHLVL _ DISPLAY MESOZOO_LOGIN_FILE)};
# The prologue has put Slurm's commands first.
$login{PATH} = ($ENV{PATH} =~ /^([^:]*)/)[0] . ":$login{PATH}" if defined $login{PATH};
$ENV{$_} = $login{$_} for grep { $has_default{$_} || !exists $ENV{$_} } keys %login;
delete $ENV{PERL_BADLANG};
exec { $argv[0] } @argv;
# As in Slurm, the exit code is the error's number.
die "slurmstepd: error: execve(): $argv[0]: $!\n";

# What login.defs(5) and pam_env(8) would set.
sub read_system_variables {
  my %variables = (PATH => '/usr/local/bin:/usr/bin:/bin');
  for my $path ('/etc/environment', '/etc/default/locale') {
    open my $file, '<', $path or next;
    /^\s*(?:export\s+)?(\w+)=(["']?)(.*?)\2\s*$/ and $variables{$1} = $3 while <$file>;
  }
  return %variables;
}

# The variables go through a file, because a profile may print, redirect its output, or leave a daemon behind.
sub run_shell {
  my $path = "$ENV{MESOZOO_SLURM_JOB}/login";
  my $pid = fork // return warn_of("cannot be started: $!");
  if ($pid == 0) {
    setpgrp;
    umask 077;
    open STDIN, '<', '/dev/null';
    open STDOUT, '>', '/dev/null';
    open STDERR, '>', '/dev/null';
    open my $file, '>', $path;
    chdir $home;
    %ENV = (%login, MESOZOO_LOGIN_FILE => $path);
    exec { $shell } ($mode eq 'L' ? '-' : '') . ($shell =~ s{.*/}{}r), '-c', '/usr/bin/env -0 >>"$MESOZOO_LOGIN_FILE"';
    exit 127;
  }
  my $is_late;
  local $SIG{ALRM} = sub { $is_late = 1; kill 'KILL', -$pid, $pid };
  alarm $seconds;
  waitpid $pid, 0;
  alarm 0;
  my $exit_code = $? >> 8;
  kill 'KILL', -$pid;
  open my $file, '<', $path;
  unlink $path;
  my %variables = do { local $/; readline $file } =~ /([^=\0]+)=([^\0]*)\0/g;
  return warn_of("took more than $seconds s (see --get-user-env)") if $is_late;
  return %variables ? %variables : warn_of("ended early, with exit code $exit_code");
}

sub warn_of {
  print STDERR "slurmstepd: warning: the job runs without the profile of $user, whose shell $shell $_[0]\n";
  return;
}
