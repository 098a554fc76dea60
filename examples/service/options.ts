/** Parses the command line of the service example. */
import { parseArgs } from 'node:util';
import type { ServiceSpec } from '../../actors/framework/services/spec.ts';

export interface ServiceOptions {
  readonly spec: ServiceSpec;
  /** The initial instance count. For an existing service, the znode takes precedence. */
  readonly instances: number;
  readonly failoverSeconds: number;
  readonly keepRunning: boolean;
  readonly teardown: boolean;
  readonly nats: string | undefined;
  readonly cluster: string;
}

export const usage = `usage: mesozoo run examples/service.ts --name NAME [OPTIONS] -- COMMAND
       mesozoo run examples/service.ts --name NAME --teardown

The words of COMMAND are joined and run by /bin/sh -c, with the instance's ports in PORT0, PORT1, ...

  --instances N         initial count (1); to scale: mesozoo zk set /config/services/NAME N
  --cpus N  --mem MIB   per instance (0.1, 32); memory is enforced only if --mem is given
  --ports N             ports per instance (1)
  --health-http PATH    health check by GET on PORT0; an unhealthy instance is replaced
  --health-cmd LINE     health check by a command in the instance
  --failover-seconds N  how long instances keep running without this process (3600)
  --keep-running        Ctrl-C leaves the instances running
  --teardown            removes a service whose process is not running
  --nats URL            (MESOZOO_NATS; nats://127.0.0.1:4222)
  --cluster NAME        first token of every subject (MESOZOO_CLUSTER; mz)`;

/** Returns undefined for --help. Throws an Error for invalid arguments. */
export function readOptions(
  args: readonly string[],
  env: Readonly<Record<string, string | undefined>>,
): ServiceOptions | undefined {
  const { values, positionals } = parseArgs({
    args: [...args],
    allowPositionals: true,
    options: {
      help: { type: 'boolean', short: 'h', default: false },
      name: { type: 'string', default: '' },
      instances: { type: 'string', default: '1' },
      cpus: { type: 'string', default: '0.1' },
      mem: { type: 'string' },
      ports: { type: 'string', default: '1' },
      'failover-seconds': { type: 'string', default: '3600' },
      'keep-running': { type: 'boolean', default: false },
      teardown: { type: 'boolean', default: false },
      'health-http': { type: 'string' },
      'health-cmd': { type: 'string' },
      nats: { type: 'string' },
      cluster: { type: 'string', default: env.MESOZOO_CLUSTER || 'mz' },
    },
  });
  if (values.help) return undefined;
  const { name, teardown } = values;
  const command = positionals.join(' ');
  if (!/^[A-Za-z0-9][A-Za-z0-9_-]{0,62}$/.test(name))
    throw new Error('--name: expected letters, digits, "_" and "-", at most 63');
  if (command === '' && !teardown) throw new Error('a command is missing, after --');
  return {
    spec: {
      name,
      command,
      env: {},
      resources: {
        cpus: parseAmount('cpus', values.cpus),
        mem: parseAmount('mem', values.mem ?? '32'),
        disk: 0,
        gpus: 0,
        ports: parseCount('ports', values.ports),
      },
      ...(values.mem === undefined && { limits: { mem: 'Infinity' } }),
      killGraceSeconds: 3,
      ...parseHealthCheck(values['health-http'], values['health-cmd'], Number(values.ports)),
    },
    instances: parseCount('instances', values.instances),
    failoverSeconds: parseAmount('failover-seconds', values['failover-seconds']),
    keepRunning: values['keep-running'],
    teardown,
    nats: values.nats,
    cluster: values.cluster,
  };
}

function parseHealthCheck(
  path: string | undefined,
  command: string | undefined,
  ports: number,
): Partial<ServiceSpec> {
  if (path !== undefined && (!/^\/[!-~]*$/.test(path) || ports === 0 || command !== undefined))
    throw new Error('--health-http: expected a path such as /health, a port, and no --health-cmd');
  const times = { delaySeconds: 0, intervalSeconds: 2, timeoutSeconds: 5, gracePeriodSeconds: 60 };
  if (path !== undefined) return { healthCheck: { ...times, http: { path } } };
  return command ? { healthCheck: { ...times, command } } : {};
}

function parseAmount(name: string, text: string): number {
  if (!/^\d+(\.\d+)?$/.test(text)) throw new Error(`--${name}: expected a number, not "${text}"`);
  return Number(text);
}

function parseCount(name: string, text: string): number {
  if (!/^\d{1,4}$/.test(text)) throw new Error(`--${name}: expected a count, not "${text}"`);
  return Number(text);
}
