/** Hosts in namespaces with a copy of examples/hadoop/ and its jars. */
import { cpSync, readFileSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { beforeAll, beforeEach, expect, onTestFailed } from 'vitest';
import type { TaskView } from '#protocol/tasks/task-views.ts';
import { createExampleHosts, type ExampleHostsOptions } from '../tools/example-hosts.ts';
import { ensureHadoopJars } from './jars.ts';

export const EXAMPLES = './hadoop jar jars/hadoop-mapreduce-examples-*.jar';
export const HADOOP_HOME = '/usr/local/hadoop';

export const poll = <Value>(read: () => Value) =>
  expect.poll(read, { timeout: 400_000, interval: 2000 });

/** Registers the hooks for one test file. `defaults` replaces those of the service file's variables. */
export function createHadoopHosts(
  options: ExampleHostsOptions & { readonly hadoopVersion?: string },
  defaults: Readonly<Record<string, number>> = {},
) {
  const example = createExampleHosts('hadoop', 'hadoop.md', { memMiB: 8192, ...options });
  const { hosts, directory, run } = example;

  beforeAll(async () => {
    const jars = await ensureHadoopJars(options.hadoopVersion);
    cpSync(jars, join(directory, 'jars'), { recursive: true });
    const path = join(directory, 'hadoop.yaml');
    let text = readFileSync(path, 'utf8');
    for (const [name, value] of Object.entries(defaults))
      text = text.replace(new RegExp(`^  ${name}: \\S+`, 'm'), `  ${name}: ${value}`);
    writeFileSync(path, text);
  }, 1_800_000);
  beforeEach(() => {
    const report = 'mesozoo ps --all; mesozoo service logs yarn-scaler; tail -n 40 *.out; true';
    onTestFailed(async () => console.log(await run(report)));
  });

  /** Returns the tasks of all NodeManagers so far, oldest first. */
  async function listNodeManagers(): Promise<TaskView[]> {
    const tasks: TaskView[] = JSON.parse(await hosts[0]!.runOk('mesozoo ps --all --json'));
    return tasks.filter(({ name }) => name === 'nodemanager').sort((a, b) => a.number - b.number);
  }

  /** Waits until no task is left, and asserts that no JVM has outlived its task. */
  async function expectNothingLeft(): Promise<void> {
    await poll(async () => JSON.parse(await hosts[0]!.runOk('mesozoo ps --json'))).toEqual([]);
    for (const host of hosts) expect((await host.run('pgrep -a java')).all).toBe('');
  }

  /** No registry has a distribution. Nothing is left in jars/, so only HADOOP_HOME can work. */
  async function moveJarsToHadoopHome(): Promise<void> {
    const share = `${HADOOP_HOME}/share/hadoop`;
    await hosts[0]!.runOk(`set -e; mkdir -p ${share}; cd ${share}; mkdir -p common/lib hdfs mapreduce yarn
      for part in common hdfs mapreduce yarn; do mv ${directory}/jars/hadoop-$part-* $part; done
      mv ${directory}/jars/* common/lib`);
  }

  return { ...example, listNodeManagers, expectNothingLeft, moveJarsToHadoopHome };
}
