/** `service restart` with default settings, while real clients have work in progress. */
import { spawn } from 'node:child_process';
import { once } from 'node:events';
import { chmodSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { setTimeout as pause } from 'node:timers/promises';
import { expect, onTestFinished, test } from 'vitest';
import type { ServiceStatus } from '#protocol/services/service-views.ts';
import { openShell } from '../../operations/shell.ts';
import { findPostgresDirectory } from '../../prerequisites/debian.ts';
import { reservePort } from '../../support/nats-server.ts';

const PATIENT = { timeout: 60_000, interval: 500 };
const STATEMENT_COUNT = 100;
const MESSAGE_COUNT = 150;
const INTERVAL_MS = 100;

const GRPC_SERVER = `
import concurrent.futures, grpc, os, signal, time
def generate(request, context):
    for _ in range(${MESSAGE_COUNT}):
        yield b"token"
        time.sleep(${INTERVAL_MS / 1000})
methods = {"Generate": grpc.unary_stream_rpc_method_handler(generate)}
handler = grpc.method_handlers_generic_handler("Model", methods)
server = grpc.server(concurrent.futures.ThreadPoolExecutor(), [handler])
server.add_insecure_port("127.0.0.1:" + os.environ["PORT0"])
signal.signal(signal.SIGTERM, lambda *_: server.stop(25))
server.start()
server.wait_for_termination()`;
const GRPC_CLIENT = `
import grpc, sys
channel = grpc.insecure_channel(sys.argv[1], [("grpc.enable_http_proxy", 0)])
for message in channel.unary_stream("/Model/Generate")(b"prompt"):
    print(message.decode(), flush=True)`;
const EVENT_SERVER = `
const server = http.createServer(async (_, response) => {
  response.setHeader('Content-Type', 'text/event-stream');
  for (let count = 0; count < ${MESSAGE_COUNT}; count++) {
    response.write('data: token\\n\\n');
    await timers.promises.setTimeout(${INTERVAL_MS});
  }
  response.end();
}).listen(process.env.PORT0, '127.0.0.1');
process.on('SIGTERM', () => server.close());`;
const SCHEMA = `create table t (n int);
  create function add() returns void language sql as 'insert into t values (1)'`;
const TRANSACTIONS = [
  { sslMode: 'disable', statement: 'insert into t values (1)' },
  { sslMode: 'disable', statement: 'select add()' },
  { sslMode: 'require', statement: 'insert into t values (1)' },
];

function startClient(program: string, ...args: string[]) {
  const child = spawn(program, args, { stdio: ['pipe', 'pipe', 'inherit'] });
  onTestFinished(() => void child.kill('SIGKILL'));
  let output = '';
  child.stdout.on('data', (chunk) => {
    output += chunk;
  });
  return {
    // The exit code reports a client that has lost its connection.
    input: child.stdin.on('error', () => undefined),
    firstAnswer: once(child.stdout, 'data'),
    result: once(child, 'close').then(([exitCode]) => ({ exitCode, output })),
  };
}

function startPsql(port: number, sslMode: string, ...args: string[]) {
  const url = `postgresql://postgres@127.0.0.1:${port}?sslmode=${sslMode}`;
  return startClient('psql', '-XAt', '-v', 'ON_ERROR_STOP=1', ...args, url);
}

async function startServices() {
  const { run, directory } = await openShell();
  chmodSync(directory, 0o755);
  const resources = { cpus: 0.1, mem: 256, ports: 1 };
  const common = { resources, update: { minReadySeconds: 0 } };
  const events = { ...common, argv: [process.execPath, '-e', EVENT_SERVER] };
  const bin = findPostgresDirectory()!;
  const services = {
    db: {
      ...common,
      command: `if [ ! -d data/pg ]; then
          ${bin}/initdb -N -U postgres data/pg
          openssl req -x509 -newkey rsa:2048 -nodes -subj /CN=db -keyout data/pg/server.key -out data/pg/server.crt
        fi
        exec ${bin}/postgres -D data/pg -p $PORT0 -k '' -c ssl=on -c fsync=off`,
      ...(process.getuid!() === 0 && { user: 'nobody' }),
      singleton: true,
      volumes: [{ name: 'data', sizeMiB: 200 }],
      readinessCheck: { command: 'grep -q ^ready data/pg/postmaster.pid' },
      listen: await reservePort(),
    },
    grpc: { ...common, argv: ['/usr/bin/python3', '-c', GRPC_SERVER], listen: await reservePort() },
    http: { ...events, protocol: 'http', listen: await reservePort() },
    tcp: { ...events, protocol: 'tcp', listen: await reservePort() },
  };
  writeFileSync(join(directory, 'services.json'), JSON.stringify({ services }));
  // Two agents share the proxy, whose connections must still be counted once.
  await run('mesozoo up --detach --no-example --no-link --coords 1 --masters 1 --agents 2');
  await run('mesozoo service apply services.json');
  return { run, services };
}

test('transactions commit, and streamed replies arrive whole', { timeout: 300_000 }, async () => {
  const { run, services } = await startServices();
  const query = (sql: string) => startPsql(services.db.listen, 'disable', '-c', sql).result;
  const getStatus = async (): Promise<ServiceStatus> =>
    JSON.parse(await run('mesozoo service status db --json'));

  const restartDuringTransactions = async () => {
    await query(SCHEMA);
    const sessions = TRANSACTIONS.map(({ sslMode, statement }) => ({
      statement,
      ...startPsql(services.db.listen, sslMode),
    }));
    for (const { input } of sessions) input.write('begin;\n');
    await Promise.all(sessions.map(({ firstAnswer }) => firstAnswer));
    const restarted = run('mesozoo service restart db');
    for (let count = 0; count < STATEMENT_COUNT; count++) {
      for (const { input, statement } of sessions) input.write(`${statement};\n`);
      await pause(INTERVAL_MS);
    }
    await expect
      .poll(async () => (await getStatus()).instances[0], PATIENT)
      .toMatchObject({ state: 'draining', awaitedConnections: 3 });
    const explanation = '3 busy connections, for at most 30 s (shutdown.timeoutSeconds)';
    expect(await run('mesozoo service status db')).toContain(explanation);
    for (const { input } of sessions) input.end('commit;\n');
    for (const { result } of sessions) expect((await result).exitCode).toBe(0);
    expect(await restarted).toContain(explanation);
    expect(Number((await query('select count(*) from t')).output)).toBe(3 * STATEMENT_COUNT);
  };

  const restartDuringReply = async (
    name: keyof typeof services,
    program: string,
    ...args: string[]
  ) => {
    const client = startClient(program, ...args, `127.0.0.1:${services[name].listen}`);
    await client.firstAnswer;
    await run(`mesozoo service restart ${name}`);
    const { exitCode, output } = await client.result;
    expect.soft(output.match(/token/g)?.length, name).toBe(MESSAGE_COUNT);
    expect.soft(exitCode, name).toBe(0);
  };

  await Promise.all([
    restartDuringTransactions(),
    restartDuringReply('grpc', '/usr/bin/python3', '-c', GRPC_CLIENT),
    restartDuringReply('http', 'curl', '-sSN', '--noproxy', '*'),
    restartDuringReply('tcp', 'curl', '-sSN', '--noproxy', '*'),
  ]);
});
