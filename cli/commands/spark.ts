/** `mesozoo spark jar` and `mesozoo spark submit`. See docs/integrations/spark.md. */
import { join } from 'node:path';
import type { Command } from 'commander';
import type { Login } from '#protocol/auth/logins.ts';
import { MesozooError } from '#protocol/core/errors.ts';
import type { ClusterAddress } from '#runtime/nats/client-connection.ts';
import { encodeCaData } from '#runtime/net/tls/ca-data.ts';
import type { Context } from '../core/context.ts';
import { addClusterOptions, resolveClusterOptions } from '../core/options.ts';
import { type CommandDeps, runWithCluster } from '../core/run-command.ts';
import {
  formatOptions,
  isClusterMode,
  type SparkArguments,
  translateArguments,
} from '../spark/arguments.ts';
import {
  buildDriverCommand,
  buildDriverEnvironment,
  computeDriverResources,
} from '../spark/cluster-mode.ts';
import { resolveSettings } from '../spark/defaults.ts';
import { findSparkHome } from '../spark/installation.ts';
import { ensureJar } from '../spark/jar.ts';
import { readExternalAddress } from './admin/login-variables.ts';

/** As on Kubernetes. A driver's shutdown hooks stop its context and complete its event log. */
const DRIVER_GRACE_SECONDS = 30;

export function addSpark(program: Command, deps: CommandDeps): void {
  const spark = program
    .command('spark')
    .description('run Apache Spark applications')
    .argument('<command>', 'submit; or jar, to print the path of the plug-in for --jars')
    .argument('[arguments...]', 'the same arguments as for spark-submit, without --master')
    .passThroughOptions()
    .addHelpText(
      'after',
      `
Examples:
  mesozoo spark submit --num-executors 4 --queue analytics app.py
  mesozoo spark submit --deploy-mode cluster app.py
  mesozoo spark jar`,
    );
  addClusterOptions(spark).action(async (name: string, words: string[]) => {
    const { platform } = deps;
    if (words[0] === '--help' || words[0] === '-h') spark.help();
    else if (name === 'jar' && words.length === 0)
      platform.stdout.write(`${await ensureJar(platform)}\n`);
    else if (name === 'submit' && words.length > 0) {
      const translated = translateArguments(words);
      const { address } = await resolveClusterOptions(spark, platform.env);
      await runWithCluster(deps, spark, (context) =>
        submitApplication(context, address, translated),
      );
    } else spark.error('error: expected "mesozoo spark submit APPLICATION" or "mesozoo spark jar"');
  });
}

async function submitApplication(
  context: Context,
  address: ClusterAddress,
  given: SparkArguments,
): Promise<number> {
  const home = findSparkHome(context.env);
  const settings = resolveSettings(given, context.env, home);
  const isDriverTask = isClusterMode(settings);
  // A driver in cluster mode may run on another host, where a loopback address is of no use.
  // On an agent-only host, which has a `membership`, no NATS server listens on loopback either.
  const isRemote = isDriverTask || context.connection.membership !== undefined;
  const outside = isRemote && (await readExternalAddress(context.connection));
  const driverAddress = outside
    ? { ...address, url: outside.url, tls: { ca: encodeCaData(outside.authority) } }
    : address;
  const { master, variables } = describeCluster(driverAddress, context.connection.login);
  // Unlike --jars, this does not replace the user's spark.jars.
  const classPath = [context.env.SPARK_DIST_CLASSPATH, await ensureJar(context)].filter(Boolean);
  const env = {
    ...context.env,
    ...variables,
    SPARK_HOME: home,
    SPARK_DIST_CLASSPATH: classPath.join(':'),
  };
  const submit = [join(home, 'bin/spark-submit'), '--master', master, '--deploy-mode', 'client'];
  if (!isDriverTask)
    return replaceProcess(['bash', ...submit, ...formatOptions(given), ...given.application], env);
  const directory = context.workingDirectory?.().directory() ?? process.cwd();
  const command = buildDriverCommand(submit, given, settings, directory);
  const { runSubmit } = await import('./tasks/submit.ts');
  const resources = computeDriverResources(settings);
  return runSubmit({ ...context, env: buildDriverEnvironment(env), piped: undefined }, command, {
    ...resources,
    gpus: { count: resources.gpus },
    name: 'spark-driver',
    queue: settings.get('spark.mesozoo.queue') ?? 'default',
    detach: settings.get('spark.mesozoo.submit.waitAppCompletion') === 'false',
    grace: DRIVER_GRACE_SECONDS,
    secret: ['MESOZOO_NATS'],
  });
}

/** The driver takes over this process' id, so that every signal reaches it, as with spark-submit. */
function replaceProcess(argv: readonly string[], env: NodeJS.ProcessEnv): never {
  // Node has made pipes non-blocking, and a JVM loses what it writes to such a pipe when it is full.
  for (const stream of [process.stdout, process.stderr])
    (stream as { _handle?: { setBlocking(isBlocking: boolean): void } })._handle?.setBlocking(true);
  return process.execve!('/usr/bin/env', ['env', ...argv], env);
}

/** Returns the master URL, and the variables from which the plug-in reads its credentials. */
function describeCluster(address: ClusterAddress, login?: Login) {
  const { url, cluster, credentials } = address;
  // `isOptional` means that a CA is known, but that the address does not ask for TLS.
  const tls = address.tls?.isOptional ? undefined : address.tls;
  if ((credentials && 'file' in credentials) || tls?.cert !== undefined || tls?.handshakeFirst)
    throw new MesozooError(
      'BAD_ARGUMENT',
      'the Spark plug-in supports neither credentials files nor client certificates nor TLS first; use a context with a password or token',
    );
  const servers = url.split(',').map((server) => {
    const { hostname, port } = new URL(server.includes('://') ? server : `nats://${server}`);
    // `localhost` may resolve to ::1, where our NATS server does not listen. Any local user could
    // listen there and collect the password, so without TLS we name 127.0.0.1.
    return `${hostname === 'localhost' && !tls ? '127.0.0.1' : hostname}:${port || 4222}`;
  });
  const parts =
    credentials?.kind === 'token' ? [credentials.token] : login && [login.user, login.password];
  const userInfo = parts ? `${parts.map(encodeURIComponent).join(':')}@` : '';
  return {
    master: `spark+mesozoo://${servers.join()}`,
    variables: {
      MESOZOO_NATS: servers
        .map((server) => `${tls ? 'tls' : 'nats'}://${userInfo}${server}`)
        .join(),
      MESOZOO_CLUSTER: cluster,
      ...(tls?.ca !== undefined && { MESOZOO_CA: tls.ca }),
    },
  };
}
