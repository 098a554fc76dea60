/** A component that never cleans up, inside a real master. */
import { expect, test } from 'vitest';
import type { BundledDeps } from '../../client/system/bundled-framework.ts';
import { LeadershipScope } from '../../client/system/leadership-scope.ts';
import type { Inspection } from '../../ports/inspection.ts';
import type { MasterOptions } from '../config/options.ts';
import { SmallCluster } from '../testing/small-cluster.ts';

const EMPTY = new Uint8Array();

/** Returns a leader, and what its first leadership has given to the bundled framework. */
function startLeader() {
  const cluster = new SmallCluster();
  const master = cluster.master('m1');
  const { bundled } = Reflect.get(master.actor, 'options') as MasterOptions;
  const { create } = bundled;
  const given: BundledDeps[] = [];
  bundled.create = (deps) => {
    given.push(deps);
    return create(deps);
  };
  cluster.lead(master);
  return { cluster, master, deps: given[0]!, outside: cluster.world.ports('outside').transport };
}

test('a component without cleanup cannot act for a deposed leader, even if its master leads again', () => {
  const { cluster, master, deps, outside } = startLeader();
  const { clock, transport } = deps.ports;
  const seen = new Set<string>();
  const note = (what: string) => () => void seen.add(what);
  const act = (path: string) => {
    clock.after(10, note('timer'));
    transport.subscribe('in', note('message'));
    transport.serve(
      { service: 'mesozoo-cluster', name: 'in', subject: 'in', queue: 'in' },
      note('request'),
    );
    transport.subscribe('in', note('message')).drain(note('drained'));
    deps.client.follow('exists', path, note('watch'));
    deps.client.request('create', { path }, note('reply'));
    deps.afterCommit(note('commit'));
  };
  const observe = () => {
    transport.publish('out', EMPTY);
    cluster.run(100);
    outside.publish('in', EMPTY);
    cluster.run(3_000);
    return [...seen].sort().join(' ');
  };
  outside.subscribe('out', note('publish'));
  act('/leading');
  expect(observe()).toBe('commit drained message publish reply request timer watch');

  seen.clear();
  act('/in-flight');
  deps.client.onState(note('session'));
  master.actor.onLeadershipLost('a test');
  cluster.lead(master);
  act('/deposed');
  expect(observe()).toBe('');
  expect(['/leading', '/deposed'].map((path) => cluster.coord.nodes.has(path))).toEqual([
    true,
    false,
  ]);
  expect(cluster.get(cluster.submit({ name: 'next' })).state).toBe('TASK_QUEUED');
  expect(cluster.crashes).toEqual([]);
});

test('a scope keeps only what is in use, and leaves the inspector at its end', () => {
  const { cluster, deps } = startLeader();
  let registered = 0;
  const register = () => {
    registered += 1;
    return { unregister: () => registered-- };
  };
  const inspection = { register, registerGroup: register } as unknown as Inspection;
  const scope = new LeadershipScope({ ...deps.ports, inspection }, deps.client);
  const { clock, transport } = scope.ports;
  const ignore = () => undefined;
  clock.after(1, ignore);
  clock.after(60_000, ignore).cancel();
  transport.subscribe('in', ignore).drain(ignore);
  transport.subscribe('in', ignore).unsubscribe();
  scope.client.follow('exists', '/', ignore).stop();
  cluster.run(100);
  expect(Reflect.get(scope, 'releases').size).toBe(0);

  const chart = scope.ports.inspection!.register({} as never);
  scope.ports.inspection!.registerGroup({} as never);
  scope.end();
  chart.unregister();
  expect(registered).toBe(0);
});
