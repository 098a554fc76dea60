/**
 * Runs the examples that ship with pyspark on mesozoo and on Spark standalone. To select groups:
 * `npx vitest run FILE -t '4.3.0.*the (core|sql) examples'`.
 */
import { join } from 'node:path';
import { afterAll, beforeAll, describe, expect, test } from 'vitest';
import { ensureSpark, SPARK_3, SPARK_4 } from '../distribution.ts';
import { Application, NOTHING } from './application.ts';
import {
  ensureExamplesPython,
  type Group,
  listExamples,
  normalizeOutput,
  settingsByGroup,
  writeInputs,
} from './examples.ts';
import { type Manager, startMesozoo, startReference } from './managers.ts';

interface Report {
  readonly parallelism: number;
  readonly outcomes: readonly { readonly error: string | null; readonly output: string }[];
}

const GROUP_TIMEOUT_MS = 3_600_000;

describe.each([SPARK_3, SPARK_4])('Spark %s', (version) => {
  let mesozoo: Manager;
  let standalone: Manager;
  let sparkHome: string;

  beforeAll(async () => {
    const spark = { ...(await ensureSpark(version)), PYSPARK_PYTHON: await ensureExamplesPython() };
    sparkHome = spark.SPARK_HOME;
    mesozoo = await startMesozoo(spark);
    standalone = await startReference(spark);
  });
  afterAll(() => Promise.all([mesozoo?.stop(), standalone?.stop()]));

  async function run(manager: Manager, group: Group) {
    const examples = listExamples(sparkHome, group);
    const application = new Application(manager);
    writeInputs(sparkHome, application.directory);
    const settings = [
      // One task runs at a time, so that results are combined in the same order.
      'spark.task.cpus=3',
      'spark.sql.shuffle.partitions=3',
      'spark.eventLog.enabled=false',
      ...settingsByGroup[group],
    ];
    application.submit([
      ...settings.flatMap((setting) => ['-c', setting]),
      join(import.meta.dirname, 'run_examples.py'),
      JSON.stringify(examples.map(({ command }) => command)),
    ]);
    const exitCode = await application.waitForExit();
    const { parallelism, outcomes } = await application.waitForReport<Report>();
    const results = examples.map(({ name, isVarying }, index) => {
      const { error, output } = outcomes[index]!;
      return { name, error, output: isVarying ? output !== '' : normalizeOutput(name, output) };
    });
    return { exitCode, parallelism, results, remains: await application.waitForCleanup() };
  }

  test.each(Object.keys(settingsByGroup) as Group[])(
    'runs the %s examples',
    async (group) => {
      const reference = await run(standalone, group);
      expect(reference).toMatchObject({ exitCode: 0, parallelism: 3, remains: NOTHING });
      expect(reference.results).not.toEqual([]);
      // An example that fails on both managers would show nothing.
      expect.soft(reference.results.filter(({ error }) => error !== null)).toEqual([]);
      expect(await run(mesozoo, group)).toEqual(reference);
    },
    GROUP_TIMEOUT_MS,
  );
});
