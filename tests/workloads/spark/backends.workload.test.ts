import { execFileSync } from 'node:child_process';
import { readFileSync } from 'node:fs';
import { join } from 'node:path';
import { expect, test } from 'vitest';
import { ensureSpark, SPARK_3, SPARK_4 } from './distribution.ts';

const bases = [
  'SchedulerBackend',
  'TaskSchedulerImpl',
  'cluster.CoarseGrainedSchedulerBackend',
  'cluster.CoarseGrainedSchedulerBackend$DriverEndpoint',
];
const subclasses = [
  ...['Scheduler', 'ClusterScheduler', 'SchedulerBackend$YarnDriverEndpoint'],
  ...['SchedulerBackend', 'ClientSchedulerBackend', 'ClusterSchedulerBackend'],
]
  .map((name) => `cluster.Yarn${name}`)
  .concat(
    'cluster.k8s.KubernetesClusterSchedulerBackend',
    'cluster.k8s.KubernetesClusterSchedulerBackend$KubernetesDriverEndpoint',
  );

test.each([SPARK_3, SPARK_4])(
  'every method that Spark %s overrides is explained',
  async (version) => {
    const { SPARK_HOME } = await ensureSpark(version);
    const listMethods = (classes: readonly string[]) => {
      const names = classes.map((name) => `org.apache.spark.scheduler.${name}`);
      const text = execFileSync('javap', ['-cp', `${SPARK_HOME}/jars/*`, ...names], {
        encoding: 'utf8',
      });
      return new Set(text.match(/(?<= )[a-z]\w*(?=\()/g));
    };
    const overridden = [...listMethods(subclasses).intersection(listMethods(bases))];
    expect(overridden).toContain('doKillExecutors');
    const page = readFileSync(join(import.meta.dirname, '../../../docs/integrations/spark.md'));
    expect(overridden.filter((name) => !page.includes(`\`${name}\``))).toEqual([]);
  },
);
