# Part of wrapper.pl: syncs the file systems of a command that has succeeded (docs/design/agents.md#syncing-a-success).
# The agent and the quorum sync the record of the success. Without this, a power cut would leave a completed task whose
# files are empty.
use strict;
our %NUMBER;

my ($WNOHANG, $STDOUT_DESCRIPTOR) = (1, 1);
# A file system that hangs, or that others keep busy, must not hold back the success for ever.
my ($SYNC_SECONDS, $POLL_SECONDS) = (30, 0.02);

# Stores how the command has ended, ahead of the exit record (runs.ts).
sub record_result {
  my ($request, $result) = @_;
  sync_records($request) if symlink $result, "$request->{records}result";
}

sub sync_records {
  open my $directory, '<', $_[0]{records} =~ s{[^/]*$}{}r or return;
  syscall $NUMBER{fsync}, fileno $directory;
}

# Returns false if it has given up the wait. Its child may then remain, so the wrapper must not be reused.
sub sync_file_systems {
  my ($request) = @_;
  my $pid = fork // return 1;
  if ($pid == 0) {
    eval { sync_as_owner($request) };
    exit;
  }
  for (1 .. $SYNC_SECONDS / $POLL_SECONDS) {
    return 1 if waitpid $pid, $WNOHANG;
    pause($POLL_SECONDS);
  }
  kill 'KILL', $pid;
  return 0;
}

# The user has chosen the paths, so root must not open them (docs/design/agents.md#root-does-nothing-for-a-task). An NFS
# server may not let it either.
sub sync_as_owner {
  my ($request) = @_;
  $0 = 'mesozoo-sync';
  # If we hang, we must not keep the agent's socket or the command's terminal open.
  close STDIN;
  open STDOUT, '>&', get_stdout_file();
  reset_inheritance(2);
  set_uids(-1, leave_agent_account(split ' ', $request->{owner}), -1) if $request->{owner};
  # The checks name the working directory, those of the output files, and the sources of a container's mounts.
  my @checks = @{ $request->{checks} };
  while (my (undef, undef, $path) = splice @checks, 0, 3) {
    # With the dot, nothing but a directory is opened.
    open my $directory, '<', "$path/." or next;
    syscall $NUMBER{syncfs}, fileno $directory;
  }
  # This file is in the sandbox, which the account may not reach by its path.
  syscall $NUMBER{syncfs}, $STDOUT_DESCRIPTOR;
}

1;
