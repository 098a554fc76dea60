/** Downloads Java programs from Maven Central. */
import { execFile } from 'node:child_process';
import { existsSync, mkdirSync, renameSync, writeFileSync } from 'node:fs';
import { join, resolve } from 'node:path';
import { promisify } from 'node:util';

export const NEWEST_ZOOKEEPER = '3.10.0';

export async function runMaven(directory: string, ...args: string[]): Promise<void> {
  await promisify(execFile)('mvn', ['-q', ...args], { cwd: directory });
}

/** Resolves with a class path for these `group:artifact:version`. The first one names the cache. */
export async function ensureJars(...coordinates: [string, ...string[]]): Promise<string> {
  const name = coordinates[0].split(':').slice(1).join('-');
  const directory = resolve(import.meta.dirname, '../../../node_modules/.cache', name);
  if (!existsSync(join(directory, 'jars'))) {
    const toXml = (text: string) =>
      text.replace(
        /(.+):(.+):(.+)/,
        '<groupId>$1</groupId><artifactId>$2</artifactId><version>$3</version>',
      );
    const dependencies = coordinates.map((text) => `<dependency>${toXml(text)}</dependency>`);
    mkdirSync(directory, { recursive: true });
    writeFileSync(
      join(directory, 'pom.xml'),
      `<project><modelVersion>4.0.0</modelVersion>${toXml('test:test:1')}<dependencies>${dependencies.join('')}</dependencies></project>`,
    );
    await runMaven(directory, 'dependency:copy-dependencies');
    renameSync(join(directory, 'target/dependency'), join(directory, 'jars'));
  }
  return join(directory, 'jars/*');
}

/** The class path of the newest ZooKeeper, with two libraries that only its server needs. */
export function ensureNewestZooKeeper(): Promise<string> {
  return ensureJars(
    `org.apache.zookeeper:zookeeper:${NEWEST_ZOOKEEPER}`,
    'io.dropwizard.metrics:metrics-core:4.1.12.1',
    'org.xerial.snappy:snappy-java:1.1.10.5',
  );
}
