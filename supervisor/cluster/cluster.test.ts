import { mkdtempSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterEach, beforeEach, describe, expect, it } from 'vitest';
import type { ChildSpec } from '../children/child.ts';
import { DataDirectory } from '../config/data-directory.ts';
import { Cluster } from './cluster.ts';

let path: string;
beforeEach(() => {
  path = mkdtempSync(join(tmpdir(), 'mesozoo-cluster-'));
});
afterEach(() => rmSync(path, { recursive: true }));

function createCluster(): Cluster {
  const data = new DataDirectory(path);
  return new Cluster(
    {
      data,
      record: data.openCluster(3),
      secrets: data.loadSecrets(),
      masters: 1,
      agents: 1,
      portOffset: 0,
      nats: { url: 'nats://127.0.0.1:1' },
    },
    { onExit: () => undefined, onChange: () => undefined },
  );
}

/** Returns the coords that would get the bootstrap options if they were started now. */
function bootstrapped(cluster: Cluster): number[] {
  return [1, 2, 3].filter((member) => {
    const { spec } = cluster.child(`coord-${member}`) as unknown as { spec: ChildSpec };
    return spec.command().includes('--bootstrap-cluster');
  });
}

describe('a coord gets the bootstrap options', () => {
  it('until it has responded once, independently of other coords and of agents', () => {
    const cluster = createCluster();
    expect(bootstrapped(cluster)).toEqual([1, 2, 3]);
    cluster.markInitialized(new Set([3, 1]));
    expect(bootstrapped(cluster)).toEqual([2]);
    expect(cluster.areAllCoordsInitialized).toBe(false);
    expect(bootstrapped(createCluster())).toEqual([2]);
    // Member 9 belongs to another cluster on a shared NATS server.
    cluster.markInitialized(new Set([2, 9]));
    expect(bootstrapped(createCluster())).toEqual([]);
    expect(cluster.areAllCoordsInitialized).toBe(true);
  });
});
