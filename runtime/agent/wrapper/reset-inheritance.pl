# Executes a program with only what inheritance.pl lists. The caller sets the variables, the directory and the session.
#
#   perl reset-inheritance.pl NUMBERS LAST_DESCRIPTOR OWNER SWITCHER PROGRAM...
#
# NUMBERS are those of kernel-numbers.ts, in one argument. OWNER is `UID GID GROUP...`, or empty for the agent's own
# account. With SWITCHER `program`, the program starts as root with the account's groups, and must set the uid itself.
use strict;

my ($numbers, $last_descriptor, $owner, $switcher, @argv) = @ARGV;
our %NUMBER = map { /(.*)=(.*)/ ? ($1, $2 + 0) : () } split ' ', $numbers;
require(__FILE__ =~ s{[^/]*$}{inheritance.pl}r);

reset_inheritance($last_descriptor);
if ($owner) {
  umask 022;
  # The agent may be exempt from the OOM killer.
  if (open my $score, '+<', '/proc/self/oom_score_adj') { syswrite $score, 0 if readline($score) < 0 }
  my $uid = leave_agent_account(split ' ', $owner);
  enter_account($uid) unless $switcher eq 'program';
}
exec { $argv[0] } @argv or die "failed to execute $argv[0]: $!\n";
