/**
 * Keeps N instances of a service spread over the agents, and registers them under `/services/<name>/<instance>`.
 *
 *     npx mesozoo run examples/service.ts --name web --instances 3 -- 'python3 -m http.server $PORT0'
 *     npx mesozoo zk ls /services/web
 *     npx mesozoo zk set /config/services/web 5
 *
 * Ctrl-C or SIGTERM kills the instances and removes the service; with --keep-running it stops only
 * this process. After a crash, the same command adopts the running instances within --failover-seconds.
 */
import { connectNats, NatsLink, openSession } from 'mesozoo/framework';
import { ServiceController } from '../actors/framework/services/controller.ts';
import { ServiceRegistry } from '../actors/framework/services/registry.ts';
import { createConsoleLogger } from './service/log.ts';
import { readOptions, type ServiceOptions, usage } from './service/options.ts';
import { ServiceTree } from './service/tree.ts';

/**
 * How a run ends. `forgotten` means that the failover timeout expired, so the framework and its
 * instances were removed.
 */
type End = 'drained' | 'left' | 'forgotten' | { readonly failure: string };

/** Ctrl-C arrives twice, from the terminal and through `mesozoo run`. */
const SAME_SIGNAL_MS = 500;
const EXIT_SIGNALLED = 130;

const options = readOptionsOrExit();
const { spec, cluster } = options;
const log = createConsoleLogger();
const exitWithError = (error: Error) => exit(1, error.message);
const connection = await connectNats({
  nats: options.nats,
  name: `service-${spec.name}`,
  log,
}).catch(exitWithError);
const { ports } = connection;
const session = await openSession(ports, {
  cluster,
  timeoutMs: 10_000,
  reopen: true,
}).catch(exitWithError);
const tree = new ServiceTree(session, spec.name);
if (options.teardown && !(await tree.exists())) exit(1, `there is no service ${spec.name}`);

let requestShutdown: () => void = () => exit(EXIT_SIGNALLED);
let signalledAtMs: number | undefined;
for (const signal of ['SIGTERM', 'SIGINT'] as const) process.on(signal, onSignal);

let end: End;
do {
  end = await runService(await tree.claim(options.instances));
  if (end === 'drained' || end === 'forgotten') await tree.forget();
} while (end === 'forgotten');
if (end === 'drained') await tree.forgetScale();
await session.close();
await connection.close();
if (typeof end === 'object') exit(1, end.failure);
exit(0);

/** Runs the service under this framework id until it is drained, detached or removed. */
async function runService(frameworkId: string): Promise<End> {
  const { promise: ended, resolve: ends } = Promise.withResolvers<End>();
  const records = await tree.records();
  const link = new NatsLink(ports, {
    cluster,
    info: {
      user: '',
      name: `service-${spec.name}`,
      id: { value: frameworkId },
      failover_timeout: options.failoverSeconds,
      // Receive TASK_UNREACHABLE, which comes long before TASK_LOST.
      capabilities: [{ type: 'PARTITION_AWARE' }],
    },
  });
  const { clock, random } = ports;
  const present = records.keys();
  const registry = new ServiceRegistry(session.client, { clock, log, name: spec.name, present });
  const controller = new ServiceController(link, {
    clock,
    random,
    log,
    spec,
    registry,
    records,
    onEnded: (message) => ends(link.state() === 'tornDown' ? 'forgotten' : { failure: message }),
  });
  const drain = () => controller.drain(() => controller.teardown(() => ends('drained')));
  requestShutdown = options.keepRunning ? () => ends('left') : drain;
  const following = tree.followScale(
    (instances) => controller.scaleTo(instances),
    (text) => log.warn('not a number of instances', { text }),
  );
  if (options.teardown) drain();
  link.open();

  const end = await ended;
  following.stop();
  controller.stop();
  link.close();
  await new Promise<void>((resolve) => registry.whenWritten(resolve));
  return end;
}

/** The first signal starts a graceful shutdown; a second one exits immediately. */
function onSignal(): void {
  const nowMs = performance.now();
  if (signalledAtMs === undefined) {
    signalledAtMs = nowMs;
    requestShutdown();
  } else if (nowMs - signalledAtMs > SAME_SIGNAL_MS) exit(EXIT_SIGNALLED);
}

function readOptionsOrExit(): ServiceOptions {
  let read: ServiceOptions | undefined;
  try {
    read = readOptions(process.argv.slice(2), process.env);
  } catch (error) {
    exit(2, `${(error as Error).message}\n\n${usage}`);
  }
  if (read !== undefined) return read;
  console.log(usage);
  exit(0);
}

function exit(exitCode: number, message?: string): never {
  if (message !== undefined) console.error(message);
  process.exit(exitCode);
}
