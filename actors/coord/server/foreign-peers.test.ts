import { expect, test } from 'vitest';
import type { MemberId } from '#protocol/core/ids.ts';
import { encodePeerMessage } from '../peers/peer-messages.ts';
import { Cluster, subjects } from '../testing/cluster.ts';

test.each([
  ['of its own cluster', 'test//coord', true],
  ['of another cluster', 'other//coord', false],
  ['of release 1.2, which names no cluster', undefined, false],
])('whether a coord answers a peer %s', (_, sender, isAnswered) => {
  const cluster = new Cluster().ready();
  cluster.run(1000);
  const client = cluster.client();
  const from = 9 as MemberId;
  const replies: Uint8Array[] = [];
  client.listen(subjects.quorumMember(from), (payload) => replies.push(payload));
  const request = encodePeerMessage({ type: 'clusterIdRequest', from });
  client.connection.publish(subjects.quorumAll(), request, { sender });
  cluster.run(1000);
  expect(replies).toHaveLength(isAnswered ? 3 : 0);
});
