/** Runs the commands of docs/integrations/spark.md. Only the port differs. */
import { execFile } from 'node:child_process';
import { globSync, readFileSync } from 'node:fs';
import { dirname, join, resolve } from 'node:path';
import { promisify } from 'node:util';
import { afterAll, beforeAll, expect, test } from 'vitest';
import { startCluster, type TestCluster } from '../../cluster/harness.ts';
import { ensureSpark } from './distribution.ts';
import { launcher, quickJavaEnv } from './driver.ts';

const root = resolve(import.meta.dirname, '../../..');
const guide = readFileSync(join(root, 'docs/integrations/spark.md'), 'utf8');
const steps = [...guide.matchAll(/^\$ (.*)\n(.*)$/gm)].map(([, ...step]) => step);
const login = /^eval .*/m.exec(guide)!;
let cluster: TestCluster;

beforeAll(async () => {
  const env = { MESOZOO_CPUS: '2', MESOZOO_MEM: '4096' };
  cluster = await startCluster({ coords: 1, masters: 1, agents: 1, env, auth: 'required' });
});
afterAll(() => cluster.stop());

test.each(steps)('%s', async (command, output) => {
  const spark = await ensureSpark();
  const env = {
    ...process.env,
    ...spark,
    MESOZOO_NATS: cluster.natsUrl,
    ...quickJavaEnv,
    PYTHONPATH: [
      dirname(spark.SPARK_HOME),
      ...globSync(`${spark.SPARK_HOME}/python/lib/py4j*`),
    ].join(':'),
  };
  const script = `mesozoo() { "${process.execPath}" "${launcher}" "$@"; }
python3() { "$PYSPARK_PYTHON" "$@"; }
${guide.indexOf(`$ ${command}`) > login.index ? login[0] : ''}
${command.replace('4222', new URL(cluster.natsUrl).port)}`;
  const cwd = join(root, 'examples/spark');
  const { stdout } = await promisify(execFile)('sh', ['-c', script], { cwd, env });
  expect(stdout.split('\n')).toContain(output);
});
