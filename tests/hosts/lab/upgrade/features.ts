/**
 * Scripts that move data between a client and an agent, and fail unless every byte arrives. They
 * run in order, in one directory. `$AGENT` and `$PEER` are hosts with different releases, and
 * `$NAME` is unique.
 */
import { quote } from '../shell.ts';

/** The task that the features use. Its files lie in its sandbox, and it serves them on a port. */
const SOURCE = `set -e; cp /mnt/payload/* .; tar -xf small.tar; cat large; cat text >&2
  echo $PORT0 >port; exec python3 -m http.server $PORT0 &>/dev/null`;

const formatCalls = (kind: 'Executor' | 'Pool') =>
  `python3 -c ${quote(`import mesozoo, os, socket
def reverse(item):
    index, data = item
    with open("${kind}.calls", "a") as file: print(index, file=file)
    return socket.gethostname(), data[::-1]
agent = os.environ["AGENT"]
items = list(enumerate([os.urandom(3_000_000), b"ab", b"cd"]))
with mesozoo.${kind}(cpus=0.1, constraints=[{"attribute": "hostname", "equals": agent}]) as calls:
    assert list(calls.map(reverse, items)) == [(agent, data[::-1]) for _, data in items]`)}
  sort ${kind}.calls | cmp - <(seq 0 2)`;

export const PRELUDE = `set -eo pipefail
  submit() { mesozoo submit --cpus 0.1 --no-cwd "$@"; }
  payload=/mnt/payload`;

export const CREATE_PAYLOAD = `set -e; mkdir /mnt/payload /mnt/small; cd /mnt/payload
  head -c 12M /dev/urandom >large; seq -f 'größe %.0f' 400000 >text
  split -l 1000 text ../small/; touch ../small/empty; tar -cf small.tar -C .. small`;

export const features = {
  start: `submit -d --on $AGENT --name $NAME --ports 1 -- bash -c ${quote(SOURCE)}
    until mesozoo exec $NAME -- 'curl -sI 127.0.0.1:$(cat port)' &>/dev/null; do sleep 1; done`,
  'long output': `submit --on $AGENT -- cat $payload/large $payload/text | cmp - <(cat $payload/{large,text})`,
  logs: `mesozoo logs $NAME 2>/dev/null | cmp - $payload/large
    mesozoo logs --stderr $NAME | cmp - $payload/text`,
  cp: `mesozoo cp $NAME:large $NAME:small .; cmp large $payload/large; diff -r small /mnt/small`,
  stdin: `submit --on $AGENT -- cmp - $payload/large <$payload/large`,
  exec: `mesozoo exec -i $NAME -- cat <$payload/large | cmp - $payload/large`,
  forward: `mesozoo forward $NAME 8710:$(mesozoo cp $NAME:port -) & trap "kill $!" EXIT
    curl -fsS --retry 60 --retry-delay 1 --retry-connrefused 127.0.0.1:8710/large | cmp - $payload/large`,
  artifacts: `submit -d --on $AGENT --name $NAME-made --artifact large --artifact small -- \\
      "cp -r $payload/large /mnt/small ."
    submit --on $PEER --depends-on $NAME-made -- "cmp large $payload/large && diff -r small /mnt/small"`,
  srun: `sbatch --wait -N 2 -w $AGENT,$PEER --wrap "for host in $AGENT $PEER; do
      srun -N 1 -n 1 -w \\$host cat <$payload/large | cmp - $payload/large || exit; done" ||
      { cat slurm-*.out; exit 1; }
    srun -N 2 -w $AGENT,$PEER cat $payload/text | wc -c | cmp - <(cat $payload/{text,text} | wc -c)`,
  'volume move': `mesozoo volume create $NAME --size 64 --agent $AGENT
    submit --volume $NAME -- "cp -r $payload/large /mnt/small \\$MESOZOO_VOLUME_\${NAME^^}"
    mesozoo volume move $NAME --to $PEER
    submit --on $PEER --volume $NAME -- \\
      "cd \\$MESOZOO_VOLUME_\${NAME^^} && cmp large $payload/large && diff -r small /mnt/small"`,
  executor: formatCalls('Executor'),
  pool: formatCalls('Pool'),
} as const;

/** Does what the web UI's download buttons do, at the master on `$PORT` of this host. */
export const DOWNLOADS = `TASKS=$(mesozoo ps $NAME --json) node --input-type=module -e ${quote(`
  import assert from 'node:assert';
  import { once } from 'node:events';
  import { readFileSync } from 'node:fs';
  const { user, password } = JSON.parse(readFileSync(0, 'utf8'));
  const origin = 'http://127.0.0.1:' + process.env.PORT;
  const socket = new WebSocket(origin + '/web/link');
  const send = async (message) => {
    socket.send(JSON.stringify(message));
    const { reply } = JSON.parse((await once(socket, 'message'))[0].data);
    assert.ifError(reply.error);
    return reply;
  };
  let id = 0;
  const call = (endpoint, body) => send({ id: ++id, endpoint, body, timeoutMs: 60000 });
  await once(socket, 'open');
  await send({ authorization: 'Basic ' + btoa(user + ':' + password) });
  const [{ taskId }] = JSON.parse(process.env.TASKS);
  for (const source of [{ path: 'large' }, { attempt: 1, stream: 'stdout' }]) {
    const request = { taskId, rank: 0, name: 'large', ...source };
    const response = await fetch(origin + (await call('page.download', request)).path);
    assert(readFileSync('/mnt/payload/large').equals(await response.bytes()));
  }
  socket.close();`)} < <(mesozoo whoami --credentials --json)`;

/**
 * Publishes requests without a key until the file `stop` exists, and prints their number. Each
 * round has one request of its own, and one that equals those of the other rounds.
 */
export const PUBLISHER = `python3 -c ${quote(`import asyncio, json, nats, os, sys
async def main():
    login = json.load(sys.stdin)
    connection = await nats.connect(login["url"])
    count = 0
    while not os.path.exists("stop"):
        for line in [count, "equal"]:
            request = {"name": os.environ["NAME"], "command": f"echo {line} >>{os.getcwd()}/runs", "resources": {"cpus": 0.1}}
            await connection.publish(login["submitSubject"], json.dumps(request).encode())
        count += 1
        await asyncio.sleep(0.5)
    await connection.drain()
    print(count)
asyncio.run(main())`)} < <(mesozoo whoami --credentials --json)`;
