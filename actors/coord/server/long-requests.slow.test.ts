/** Requests whose work grows with the data are spread over turns, and still look atomic. */
import { beforeAll, expect, test } from 'vitest';
import { limits } from '#protocol/core/limits.ts';
import { multi, multiRead } from '#tests/zookeeper/wire/multi.ts';
import {
  addWatch,
  check,
  closeSession,
  create,
  exists,
  getAllChildrenNumber,
  getChildren,
  getData,
  getEphemerals,
  remove,
  setWatches,
  sync,
  watchModes,
} from '#tests/zookeeper/wire/requests.ts';
import { JuteWriter } from '../api/zookeeper/wire/jute.ts';
import { Cluster, subjects } from '../testing/cluster.ts';
import { ZooKeeperClient } from '../testing/zookeeper-client.ts';
import { SessionPaths } from '../znodes/sessions/session-paths.ts';
import { NodeStore } from '../znodes/store/node-store.ts';
import { SortedNames } from '../znodes/store/sorted-names.ts';
import { Tree } from '../znodes/store/tree.ts';

const COUNT = limits.sortedListingNames + 1;
const EPHEMERAL = 1;
const names = Array.from({ length: COUNT }, (_, index) => `é${(index * 7919) % COUNT}`);
const sortedNames = names.toSorted();
const paths = names.map((name) => `/d/${name}`);

const cluster = new Cluster({ members: 1, hasGateway: true, limits: { workSliceUs: 200 } });
const connect = () => new ZooKeeperClient(cluster, cluster.member(1));
let owner: ZooKeeperClient;

beforeAll(() => {
  cluster.ready();
  owner = connect();
  owner.request(multi(create('/d'), ...paths.map((path) => create(path, { flags: EPHEMERAL }))));
});

/** Returns the largest share of the calls of a method that one turn made during `run`. */
function measureLargestTurn<Target extends object>(
  prototype: Target,
  method: keyof Target,
  run: () => void,
): number {
  const actor = cluster.member(1).process.actor!;
  const [original, endTurn] = [prototype[method], actor.endTurn.bind(actor)];
  let [total, inTurn, largest] = [0, 0, 0];
  prototype[method] = function (this: Target, ...values: unknown[]) {
    total += 1;
    largest = Math.max(largest, ++inTurn);
    return (original as (...values: unknown[]) => unknown).apply(this, values);
  } as typeof original;
  actor.endTurn = () => {
    endTurn();
    inTurn = 0;
  };
  try {
    run();
  } finally {
    prototype[method] = original;
    actor.endTurn = endTurn;
  }
  expect(total).toBeGreaterThan(COUNT / 2);
  return largest / total;
}

test('listings in a pipeline and in a multiRead show the state that their order implies', () => {
  const client = connect();
  const share = measureLargestTurn(JuteWriter.prototype, 'range', () => {
    const before = client.send(getChildren('/d'));
    client.send(create('/d/new'));
    const between = client.send(multiRead(getChildren('/d'), getChildren('/none')));
    const count = client.send(getAllChildrenNumber('/d'));
    client.send(remove('/d/new'));
    client.send(sync('/'));
    const after = client.request(getChildren('/d'));
    expect(before.body?.children).toEqual(sortedNames);
    expect(between.body?.results).toMatchObject([
      { reply: { children: { length: COUNT + 1 } } },
      { error: -101 },
    ]);
    expect(Object.values(count.body!)).toEqual([COUNT + 1]);
    expect(after.body?.children).toHaveLength(COUNT);
  });
  expect(share).toBeLessThan(0.15);
});

test('pages over NATS are sorted, although the children change during the sort', () => {
  const [nats, writer] = [cluster.client(), connect()];
  const share = measureLargestTurn(SortedNames.prototype, 'add', () => {
    // The sort starts with the newest child, and pauses among these.
    const added = Array.from({ length: 2000 }, (_, index) => `/d/x${index}`);
    writer.request(multi(...added.map((path) => create(path))));
    const tree = cluster.member(1).process.actor!.tree();
    tree.sortSomeChildren('/d');
    writer.request(multi(...added.map((path) => remove(path)), create('/d/a')));
    const first = nats.request(subjects.znode('children'), { path: '/d', limit: 6000 });
    const after = (first.children as string[]).at(-1);
    const second = nats.request(subjects.znode('children'), { path: '/d', after });
    expect([first.more, second.more]).toEqual([true, false]);
    expect([first.children, second.children].flat()).toEqual(['a', ...sortedNames]);
    writer.request(remove('/d/a'));
  });
  expect(share).toBeLessThan(0.15);
});

test('no read sees the effects of a long multi that fails', () => {
  const [writer, reader] = [connect(), connect()];
  const tree = cluster.member(1).process.actor!.tree();
  const failing = writer.send(multi(...paths.map((path) => remove(path)), check('/none')));
  const count = tree.nodeCount;
  while (tree.nodeCount === count) cluster.world.scheduler.step();
  expect(tree.nodeCount).toBeGreaterThan(count - COUNT / 10);
  expect(reader.request(getData(paths[0]!)).error).toBe(0);
  writer.waitForReplies();
  expect(failing.body?.results.at(-1)).toMatchObject({ error: -101 });
  expect(tree.nodeCount).toBe(count);
});

test('a quota counts a large subtree', () => {
  const client = connect();
  client.request(create('/zookeeper/quota/d'));
  const share = measureLargestTurn(NodeStore.prototype, 'getColumn', () => {
    client.request(create('/zookeeper/quota/d/zookeeper_stats'));
  });
  expect(share).toBeLessThan(0.5);
  const { body } = client.request(getData('/zookeeper/quota/d/zookeeper_stats'));
  expect(body?.data).toMatch(`count=${COUNT + 1},`);
});

test('many ephemerals are listed, and many watches are set and freed', () => {
  const listing = measureLargestTurn(JuteWriter.prototype, 'string', () => {
    expect(Object.values(owner.request(getEphemerals('/')).body!)).toMatchObject([
      { length: COUNT },
    ]);
  });
  const client = connect();
  const setting = measureLargestTurn(SessionPaths.prototype, 'add', () => {
    expect(client.request(setWatches(2n ** 50n, { data: paths })).error).toBe(0);
  });
  const freeing = measureLargestTurn(SessionPaths.prototype, 'has', () => {
    client.request(closeSession());
    cluster.run(100);
  });
  expect(Math.max(listing, setting, freeing)).toBeLessThan(0.15);
});

test('a session with many ephemerals ends atomically, and its events precede any reply', () => {
  const watcher = connect();
  watcher.request(addWatch('/d', watchModes.persistentRecursive));
  const tree = cluster.member(1).process.actor!.tree();
  const count = tree.nodeCount;
  let notifying = 1;
  const removing = measureLargestTurn(Tree.prototype, 'remove', () => {
    notifying = measureLargestTurn(JuteWriter.prototype, 'string', () => {
      owner.send(closeSession());
      while (tree.nodeCount === count) cluster.world.scheduler.step();
      expect(watcher.request(exists('/d'))).toMatchObject({
        body: { stat: { numChildren: 0 } },
        eventsBefore: COUNT,
      });
    });
  });
  expect(Math.max(removing, notifying)).toBeLessThan(0.15);
});
