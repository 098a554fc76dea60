/** One user cannot make the cluster look degraded to the others. */
import { expect, test } from 'vitest';
import { MultiUserCluster, request } from './multi-user-cluster.ts';

test.each([
  ['ada', 'warning'],
  ['oli', 'degraded'],
  ['local', 'degraded'],
])('a failing service of %s is listed for its owner and the operators as %s', (owner, severity) => {
  const users = new MultiUserCluster();
  const update = { minReadySeconds: 0 };
  users.do(owner, 'service.apply', request({ name: 'web', command: 'sleep 10', update }));
  const listProblems = (user: string) => users.do(user, 'cluster.overview').problems;
  for (let step = 0; step < 200 && listProblems(owner).length === 0; step++) users.cluster.run(250);
  for (const user of [owner, 'oli'])
    expect(listProblems(user)).toMatchObject([{ code: 'SERVICE_DEGRADED', owner, severity }]);
});
