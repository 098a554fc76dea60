/**
 * Fails unless a test cluster and its clients really are the newest releases. Otherwise the suites
 * could pass with the usual ones.
 */
import assert from 'node:assert/strict';
import { readFileSync } from 'node:fs';
import { startCluster } from '../cluster/harness.ts';
import { javaShell } from '../zookeeper/support/java-shell.ts';
import { NEWEST } from './versions.ts';

const cluster = await startCluster({ coords: 1, masters: 1, agents: 1 });
try {
  for (const name of ['coord-1', 'master-1', 'agent-1']) {
    // Node prints deprecations and unknown V8 flags as plain text.
    assert.doesNotMatch(readFileSync(`${cluster.directory}/logs/${name}.log`, 'utf8'), /^[^{\n]/m);
  }
  const client = await cluster.client();
  const { protocol } = client as unknown as { protocol: { transport: { version: string } } };
  const shell = await javaShell(`127.0.0.1:${cluster.memberPorts[0]!.client}`, ['version']);
  const running = {
    natsServer: client.info?.version,
    natsJs: protocol.transport.version,
    zooKeeper: /CLI version: ([\d.]+)/.exec(shell)?.[1],
  };
  assert.deepEqual(running, NEWEST);
  const page = readFileSync('docs/reference/supported-versions.md', 'utf8');
  for (const version of Object.values(NEWEST))
    assert(page.includes(version), `supported-versions.md lacks ${version}`);
  console.log('Running with', running);
} finally {
  await cluster.stop();
}
