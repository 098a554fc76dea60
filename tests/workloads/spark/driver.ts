/** Controls driver.py. One driver runs several applications in turn, which saves starting JVMs. */
import { execFileSync, spawn } from 'node:child_process';
import { randomUUID } from 'node:crypto';
import { closeSync, openSync, rmSync, writeSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { createInterface } from 'node:readline';
import { onTestFailed, onTestFinished } from 'vitest';

export const launcher = join(import.meta.dirname, '../../../cli/launcher/mesozoo.mjs');
/** Short-lived JVMs need half the cpu time without the optimizing compiler. */
export const JAVA_OPTIONS =
  `-XX:TieredStopAtLevel=1 -XX:+UseSerialGC ${process.env.JAVA_TOOL_OPTIONS ?? ''}`.trim();
/** Applies JAVA_OPTIONS to the driver and executors, without changing the command. */
export const quickJavaEnv = {
  JAVA_TOOL_OPTIONS: JAVA_OPTIONS,
  SPARK_SUBMIT_OPTS: `-Dspark.executor.extraJavaOptions='${JAVA_OPTIONS}'`,
};
export const SUMS = [
  [0, 1666683333],
  [1, 1666616667],
  [2, 1666650000],
];

/** Runs `mesozoo spark submit` until the end of the test. */
export function startDriver(env: Readonly<Record<string, string>>, ...options: string[]) {
  // spark-submit does not pass its stdin to Python.
  const pipe = join(tmpdir(), `mesozoo-spark-${randomUUID()}`);
  execFileSync('mkfifo', [pipe]);
  const input = openSync(pipe, 'r+');
  const args = [launcher, 'spark', 'submit', ...options, join(import.meta.dirname, 'driver.py')];
  const child = spawn(process.execPath, [...args, pipe], {
    env: { ...process.env, ...quickJavaEnv, SPARK_LOCAL_IP: '127.0.0.1', ...env },
    detached: true,
  });
  let log = '';
  child.stderr.on('data', (data) => {
    log += data;
  });
  const lines = createInterface(child.stdout)[Symbol.asyncIterator]();
  const kill = () => {
    if ((child.exitCode ?? child.signalCode) === null) process.kill(-child.pid!, 'SIGKILL');
  };
  onTestFinished(() => {
    kill();
    closeSync(input);
    rmSync(pipe);
  });
  onTestFailed(() => console.error(log.replace(/^\tat .*\n/gm, '').slice(-8000)));

  /** Calls a Python function. Rejects with the text of its exception. */
  async function call<Value>(name: string, ...values: unknown[]): Promise<Value> {
    writeSync(input, `${name}(*${JSON.stringify(values)})\n`);
    for (let line = await lines.next(); !line.done; line = await lines.next()) {
      log += `${line.value}\n`;
      if (line.value.startsWith('{"error"')) throw new Error(JSON.parse(line.value).error);
      if (line.value.startsWith('{"value"')) return JSON.parse(line.value).value;
    }
    throw new Error(`the driver exited during ${name}`);
  }
  /** Returns the application's id. */
  const start = (settings: Readonly<Record<string, string>> = {}) =>
    call<string>('start', {
      'spark.ui.enabled': 'false',
      'spark.executorEnv.SPARK_LOCAL_IP': '127.0.0.1',
      // A busy host may need more than the default of 30 s to start an executor.
      'spark.scheduler.maxRegisteredResourcesWaitingTime': '300s',
      ...settings,
    });
  return { call, start, kill, readLog: () => log };
}
