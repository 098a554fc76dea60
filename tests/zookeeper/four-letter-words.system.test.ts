/** Sends four-letter words to real coords, as health checks and monitoring tools do. */
import { connect } from 'node:net';
import { text } from 'node:stream/consumers';
import { afterAll, beforeAll, describe, expect, it } from 'vitest';
import { startCluster, type TestCluster } from '../cluster/harness.ts';

let cluster: TestCluster;
beforeAll(async () => {
  cluster = await startCluster({ masters: 1, agents: 0 });
}, 60_000);
afterAll(() => cluster.stop());

/** Sends the word, and reads until the server closes the connection. */
async function sendFourLetterWord(word: string, member = 0): Promise<string> {
  const { host, port } = cluster.zookeeperAddresses[member]!;
  const socket = connect(port, host);
  socket.write(word);
  return text(socket);
}

describe('four-letter words', () => {
  it('report liveness and the compatible ZooKeeper version', async () => {
    expect(await sendFourLetterWord('ruok')).toBe('imok');
    expect(await sendFourLetterWord('isro')).toBe('rw');
    expect(await sendFourLetterWord('envi')).toMatch(
      /^Environment:\nzookeeper\.version=3\.\d+\.\d+-.*, built on \d{4}-\d\d-\d\d \d\d:\d\d UTC\n/,
    );
  });

  it('report one leader and two followers', async () => {
    const modes = await Promise.all(
      [0, 1, 2].map(
        async (member) => /Mode: (\w+)/.exec(await sendFourLetterWord('srvr', member))?.[1],
      ),
    );
    expect(modes.sort()).toEqual(['follower', 'follower', 'leader']);
  });

  it('report metrics, watches and configuration', async () => {
    const metrics = await sendFourLetterWord('mntr');
    expect(metrics).toMatch(/^zk_version\t3\./);
    for (const name of ['znode_count', 'approximate_data_size', 'open_file_descriptor_count'])
      expect(Number(new RegExp(`^zk_${name}\t(\\d+)$`, 'm').exec(metrics)?.[1])).toBeGreaterThan(0);
    expect(await sendFourLetterWord('wchs')).toContain('Total watches:0');
    expect(await sendFourLetterWord('conf')).toContain('tickTime=2000');
  });
});
