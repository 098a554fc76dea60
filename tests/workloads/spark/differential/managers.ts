/** mesozoo and Spark's standalone manager, behind one interface. */
import { mkdtempSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import type { TaskView } from '#protocol/tasks/task-views.ts';
import { requestJson, startCluster } from '#tests/cluster/harness.ts';
import { JAVA_OPTIONS, launcher } from '../driver.ts';
import { startStandalone } from './standalone.ts';

export type Environment = Readonly<Record<string, string | undefined>>;

export interface Manager {
  /** The command that takes the arguments of spark-submit, and its environment. */
  readonly submit: readonly string[];
  readonly env: Environment;
  /** Contains every file that the manager or its executors write. */
  readonly directory: string;
  /** Counts the drivers and executors that hold resources or wait for them. */
  countTasks(): Promise<number>;
  /** Tells whether the latest driver in cluster mode has succeeded. */
  hasDriverSucceeded(): Promise<boolean>;
  stop(): Promise<void>;
}

/** Room for a driver, and an executor with more cores than Spark's minimum parallelism. */
const CORES = 4;

const buildEnvironment = (spark: Environment): Environment => ({
  ...process.env,
  ...spark,
  SPARK_LOCAL_IP: '127.0.0.1',
  JAVA_TOOL_OPTIONS: JAVA_OPTIONS,
});

export async function startMesozoo(spark: Environment) {
  const env = { MESOZOO_CPUS: `${CORES}`, MESOZOO_MEM: '8192' };
  const cluster = await startCluster({ coords: 1, masters: 1, agents: 1, env, http: true });
  const client = await cluster.client();
  const request = (name: string, body: object) => requestJson(client, `mz.task.${name}`, body);
  const listTasks = async () => (await request('list', { order: 'oldest' })).tasks as TaskView[];
  const manager: Manager = {
    submit: [process.execPath, launcher, 'spark', 'submit'],
    env: { ...buildEnvironment(spark), MESOZOO_NATS: cluster.natsUrl },
    directory: cluster.directory,
    countTasks: async () => (await listTasks()).filter((task) => !task.endedAtMs).length,
    hasDriverSucceeded: async () =>
      (await listTasks()).findLast(({ name }) => name === 'spark-driver')!.state ===
      'TASK_FINISHED',
    stop: () => cluster.stop(),
  };
  return { ...manager, request, listTasks };
}

interface MasterState {
  readonly activeapps: readonly unknown[];
  readonly activedrivers: readonly unknown[];
  readonly completeddrivers: readonly { readonly id: string; readonly state: string }[];
}

export async function startReference(spark: Environment): Promise<Manager> {
  const directory = mkdtempSync(join(tmpdir(), 'mesozoo-standalone-'));
  const env = buildEnvironment(spark);
  const daemonEnv = {
    ...env,
    SPARK_LOCAL_DIRS: directory,
    SPARK_MASTER_OPTS: '-Dspark.master.rest.enabled=false',
    SPARK_WORKER_MEMORY: '8g',
  };
  const standalone = await startStandalone(daemonEnv, CORES, join(directory, 'work'));
  const readState = async () =>
    (await (await fetch(`${standalone.webUrl}/json/`)).json()) as MasterState;
  const settings = [
    'master.rest.enabled=false',
    'standalone.submit.waitAppCompletion=true',
    // A worker of Spark 3.5 starts a driver without the module options that Java 17 needs.
    'driver.extraJavaOptions=--add-opens=java.base/sun.nio.ch=ALL-UNNAMED',
    // The default of YARN and Kubernetes. With its own, 0, the parallelism depends on a race.
    'scheduler.minRegisteredResourcesRatio=0.8',
  ].flatMap((setting) => ['-c', `spark.${setting}`]);
  return {
    submit: ['spark-submit', '--master', standalone.url, ...settings],
    env,
    directory,
    async countTasks() {
      const { activeapps, activedrivers } = await readState();
      return activeapps.length + activedrivers.length;
    },
    async hasDriverSucceeded() {
      const drivers = (await readState()).completeddrivers;
      return drivers.toSorted((a, b) => a.id.localeCompare(b.id)).at(-1)!.state === 'FINISHED';
    },
    async stop() {
      await standalone.stop();
      rmSync(directory, { recursive: true, force: true });
    },
  };
}
