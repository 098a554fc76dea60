/** A connection to a step server through the cluster: an exec command on its node copies the bytes. */
import { type Duplex, duplexPair } from 'node:stream';
import { ExecClient } from '../../tasks/attached/exec-client.ts';
import type { SlurmContext } from '../command.ts';
import { requestResumableExec } from './resumable-exec.ts';

/** Waits for the first port, unless the server seems to have taken another. Ignores the job's signals. */
const RELAY = `
$0 = 'mesozoo-relay';
$SIG{$_} = 'IGNORE' for keys %SIG;
$SIG{IO} = 'DEFAULT';
my ($AF_INET, $SOCK_STREAM, $IPPROTO_TCP, $TCP_NODELAY) = (2, 1, 6, 1);
my ($port, @others) = @ARGV;
sub open_port {
  socket my $socket, $AF_INET, $SOCK_STREAM, 0 or die "$!\\n";
  return connect($socket, pack 'S n C4 x8', $AF_INET, $_[0], 127, 0, 0, 1) && $socket;
}
my $server;
until ($server = open_port($port)) {
  exit if grep { open_port($_) } @others;
  select undef, undef, undef, 0.02;
}
setsockopt $server, $IPPROTO_TCP, $TCP_NODELAY, 1;
my ($from, $to) = (fork // die "$!\\n") ? ($server, *STDOUT) : (*STDIN, $server);
select $to;
$| = 1;
print or last while sysread $from, $_, 65536;`;
/** The job's variables must not affect Perl. */
const RUN_PERL = 'exec /usr/bin/env -i PATH="/usr/bin:/bin:$PATH" perl -e "$0" "$@"';

/** Connects to the first of the node's `ports`. `failed` gets the reason if the connection breaks. */
export async function openRelay(
  call: SlurmContext,
  node: { readonly taskId: string; readonly rank: number },
  ports: readonly number[],
  failed: (reason: string) => void,
): Promise<Duplex> {
  const argv = ['/bin/sh', '-c', RUN_PERL, RELAY, ...ports.map(String)];
  const target = await requestResumableExec(call, { ...node, argv, stream: true });
  const [near, far] = duplexPair();
  const client = new ExecClient(await call.connect(), target, {
    stdin: {
      start: ({ data }) => far.on('data', data),
      pause: () => far.pause(),
      resume: () => far.resume(),
      stop: () => undefined,
    },
    stdout: far,
    stderr: { write: (bytes) => failed(Buffer.from(bytes).toString().trim()) },
    ended({ failure }) {
      if (failure !== undefined) failed(failure);
      client.close();
      far.end();
    },
  });
  // The agent must hear of it before srun closes its connection to NATS.
  near._destroy = (error, done) => {
    client.close();
    done(error);
  };
  return near.on('end', () => near.destroy());
}
