/** The short forms of kubernetes.workload.test.ts. */
import { test } from 'vitest';
import { compareWithEtcd } from './differential.ts';
import { runFaults } from './faults.ts';
import { useCluster } from './fixture.ts';
import { runKubernetes } from './kubernetes.ts';

const fixture = useCluster();
const timeout = 400_000;

test("the replies are etcd's", { timeout }, () => compareWithEtcd(fixture, 1, 400));

test('kills lose no write and no event', { timeout }, () => runFaults(fixture, 1));

test('Kubernetes runs with and without the watch cache, also through kills', { timeout }, () =>
  runKubernetes(fixture, true, 1),
);
