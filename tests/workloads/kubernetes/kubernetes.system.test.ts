/** The short forms of kubernetes.workload.test.ts. guide.system.test.ts runs a real API server. */
import { test } from 'vitest';
import { compareWithEtcd } from './differential.ts';
import { runFaults } from './faults.ts';
import { useCluster } from './fixture.ts';

const fixture = useCluster();
const timeout = 400_000;

test("the replies are etcd's", { timeout }, () => compareWithEtcd(fixture, 1, 400));

test('kills lose no write and no event', { timeout }, () => runFaults(fixture, 1));
