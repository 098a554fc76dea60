/**
 * Ends a driver in every way, on mesozoo and on Spark standalone. To select cases:
 * `npx vitest run FILE -t '4.3.0.*cluster mode, Java'`.
 */
import { execFileSync } from 'node:child_process';
import { mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterAll, beforeAll, describe, expect, test } from 'vitest';
import { ensureSpark, SPARK_3, SPARK_4 } from '../distribution.ts';
import { Application, type ExecutorAdded, NOTHING } from './application.ts';
import { type Manager, startMesozoo, startReference } from './managers.ts';

const exitCodes = {
  return: 0,
  stop: 0,
  exception: 1,
  exit: 3,
  'Ctrl-C': 130,
  SIGTERM: 143,
  SIGKILL: 137,
};
type Ending = keyof typeof exitCodes;
type Mode = 'client' | 'cluster';
type Language = 'Python' | 'Java';

const endings = Object.keys(exitCodes) as Ending[];
/** A signal acts on the JVM, whatever the language, so Python's cases cover those. */
const javaEndings: Ending[] = ['return', 'exception', 'exit'];

describe.each([SPARK_3, SPARK_4])('Spark %s', (version) => {
  let mesozoo: Manager;
  let standalone: Manager;
  let build: string;

  beforeAll(async () => {
    const spark = await ensureSpark(version);
    build = mkdtempSync(join(tmpdir(), 'mesozoo-spark-jar-'));
    const source = join(import.meta.dirname, 'Ending.java');
    const javac = ['-J-XX:TieredStopAtLevel=1', '-proc:none', '-cp', `${spark.SPARK_HOME}/jars/*`];
    execFileSync('javac', [...javac, '-d', build, source]);
    execFileSync('jar', ['cfe', 'ending.jar', 'Ending', 'Ending.class'], { cwd: build });
    mesozoo = await startMesozoo(spark);
    standalone = await startReference(spark);
  });
  afterAll(async () => {
    await Promise.all([mesozoo?.stop(), standalone?.stop()]);
    rmSync(build, { recursive: true });
  });

  async function run(manager: Manager, mode: Mode, language: Language, ending: Ending) {
    const application = new Application(manager);
    const program =
      language === 'Java' ? join(build, 'ending.jar') : join(import.meta.dirname, 'ending.py');
    const submitter = application.submit([
      '--deploy-mode',
      mode,
      program,
      application.directory,
      ending,
    ]);
    const { parallelism, result, pid } = await application.waitForReport<Record<string, number>>();
    // Whatever is reported as gone later must have been seen before.
    const running = await application.listRemains();
    expect(Math.min(running.tasks, running.processes, running.files.length)).toBeGreaterThan(0);

    if (ending === 'Ctrl-C') process.kill(-submitter, 'SIGINT');
    else if (ending === 'SIGTERM') process.kill(submitter, ending);
    // In cluster mode the driver is meant to outlive the submitting command.
    else if (ending === 'SIGKILL') process.kill(mode === 'client' ? submitter : pid!, ending);
    else writeFileSync(join(application.directory, 'end'), '');
    const exitCode = await application.waitForExit();
    const remains = await application.waitForCleanup();
    const executor = application.findEvent<ExecutorAdded>('ExecutorAdded')!['Executor Info'];
    return {
      parallelism,
      result,
      exitCode,
      remains,
      logs: Object.keys(executor['Log Urls']).sort(),
      hasLoggedEnd: application.findEvent('ApplicationEnd') !== undefined,
      hasDriverFiles: application.hasDriverFiles(),
    };
  }

  const references = new Map<string, Awaited<ReturnType<typeof run>>>();

  /** Runs an ending in client mode on Spark standalone, once. */
  async function getReference(language: Language, ending: Ending) {
    const key = `${language} ${ending}`;
    const outcome = references.get(key) ?? (await run(standalone, 'client', language, ending));
    references.set(key, outcome);
    const exitCode = exitCodes[ending];
    expect(outcome).toMatchObject({
      parallelism: 3,
      result: [2450, 2500],
      exitCode,
      remains: NOTHING,
    });
    return outcome;
  }

  test.each([
    ...endings.map((ending) => ['Python', ending] as const),
    ...javaEndings.map((ending) => ['Java', ending] as const),
  ])('client mode, %s: %s', async (language, ending) => {
    const reference = await getReference(language, ending);
    expect(await run(mesozoo, 'client', language, ending)).toEqual(reference);
  });

  // Spark standalone has no cluster mode for Python.
  test.each(endings)('cluster mode, Python: %s', async (ending) => {
    const reference = await getReference('Python', ending);
    const outcome = await run(mesozoo, 'cluster', 'Python', ending);
    expect(outcome).toEqual({ ...reference, hasDriverFiles: false });
  });

  test.each([...javaEndings, 'SIGKILL' as const])('cluster mode, Java: %s', async (ending) => {
    const reference = await run(standalone, 'cluster', 'Java', ending);
    // Only the standalone master tells how a driver has ended, whereas YARN's client fails too.
    expect(reference).toMatchObject({ parallelism: 3, exitCode: 0, remains: NOTHING });
    const outcome = await run(mesozoo, 'cluster', 'Java', ending);
    expect(outcome).toEqual({ ...reference, exitCode: exitCodes[ending], hasDriverFiles: false });
    expect(await mesozoo.hasDriverSucceeded()).toBe(await standalone.hasDriverSucceeded());
  });
});
