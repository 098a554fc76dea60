/** The master's part in container images and sandboxes. */
import { expect, test } from 'vitest';
import { SmallCluster } from './testing/small-cluster.ts';

function withPlainAgent() {
  const cluster = new SmallCluster();
  const master = cluster.master('m1');
  cluster.lead(master);
  const plain = cluster.agent('plain', master, {}, { docker: 'no' });
  cluster.run(4_000);
  return { cluster, master, plain };
}

test.each([
  [{ image: 'debian:12' }, 'docker', 'no Docker engine'],
  [{ sandbox: true }, 'sandbox', 'no bubblewrap'],
])('%o waits for an agent that can run it, and explain says so', (request, ability, words) => {
  const { cluster, master, plain } = withPlainAgent();
  const taskId = cluster.submit({ name: 't', ...request });
  cluster.run(100);
  expect(cluster.ask('task.explain', { taskId }).summary).toContain(words);
  const able = cluster.agent('able', master, {}, { [ability]: 'yes' });
  cluster.run(100);
  expect([plain.attempts.size, able.attempts.size]).toEqual([0, 1]);
});

test("an image needs no command, and a published port gets one of the agent's", () => {
  const { cluster, master } = withPlainAgent();
  const agent = cluster.agent('able', master, {}, { docker: 'yes' });
  cluster.ask('task.submit', { name: 't', image: 'nginx', container: { publish: [{ port: 80 }] } });
  cluster.run(100);
  expect([...agent.attempts.values()][0]!.message.info).toMatchObject({
    command: { shell: false },
    container: {
      docker: { network: 'BRIDGE', port_mappings: [{ host_port: 31_000, container_port: 80 }] },
    },
  });
});

test.each([
  [{ image: 'a/../b' }, 'an image name'],
  [{ image: 'a', sandbox: true }, 'not both'],
  [{ container: { network: 'none' } }, 'requires an image'],
  [{ sandbox: true, container: { privileged: true } }, 'only with an image'],
  [{ sandbox: true, container: { network: 'bridge' } }, 'host or none'],
  [{ sandbox: true, container: { mounts: [{ source: '../a', target: '/a' }] } }, 'without ".."'],
  [{ image: 'a', container: { network: 'host', publish: [{ port: 80 }] } }, 'use bridge'],
  [{ image: 'a', container: { parameters: [{ key: 'volumes-from', value: 'a' }] } }, 'one of'],
  [{ image: 'a', container: { parameters: [{ key: 'label', value: 'mesozoo.agent=b' }] } }, 'NAME'],
])('%j is refused', (request, words) => {
  const { cluster } = withPlainAgent();
  expect(cluster.ask('task.submit', { name: 't', command: 'true', ...request })).toMatchObject({
    error: { code: 'BAD_REQUEST', message: expect.stringContaining(words) },
  });
});
