/** Downloads Hadoop's jars as the guide does. The hosts of a test cannot reach Maven Central. */
import { createHash } from 'node:crypto';
import { existsSync, mkdirSync, readFileSync, renameSync, writeFileSync } from 'node:fs';
import { join, resolve } from 'node:path';
import { runMaven } from '../../zookeeper/support/maven.ts';

const root = resolve(import.meta.dirname, '../../..');

/** Resolves with the directory of the jars. */
export async function ensureHadoopJars(): Promise<string> {
  const pom = readFileSync(join(root, 'examples/hadoop/pom.xml'));
  const digest = createHash('sha256').update(pom).digest('hex').slice(0, 12);
  const directory = join(root, 'node_modules/.cache', `hadoop-${digest}`);
  if (!existsSync(directory)) {
    const partial = `${directory}.${process.pid}`;
    mkdirSync(partial, { recursive: true });
    writeFileSync(join(partial, 'pom.xml'), pom);
    await runMaven(partial);
    renameSync(partial, directory);
  }
  return join(directory, 'jars');
}
