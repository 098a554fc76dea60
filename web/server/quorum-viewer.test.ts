import { setImmediate } from 'node:timers/promises';
import { beforeEach, expect, it } from 'vitest';
import { VirtualWorld } from '../../actors/testing/virtual-world.ts';
import type { ServerReport } from '../../protocol/cluster/server-events.ts';
import { encode } from '../../protocol/core/codec.ts';
import { EventFile } from '../../runtime/process/event-file.ts';
import { QuorumViewer } from './quorum-viewer.ts';

let world: VirtualWorld;
let viewer: QuorumViewer;
beforeEach(() => {
  world = new VirtualWorld();
  viewer = new QuorumViewer({ ...world.ports('web'), cluster: 'mz' });
});

async function getView() {
  const view = viewer.getView();
  while ((await Promise.race([view, setImmediate('waiting')])) === 'waiting') world.run(100);
  return view;
}

function startServer(server: string, report: Omit<ServerReport, 'server' | 'events'>) {
  const ports = world.ports(report.process);
  const file = new EventFile({ ...ports, directory: undefined, server });
  return { file, subscription: file.serve(ports.transport, 'mz', () => report) };
}

const startMaster = (process: string) =>
  startServer('master-1', { kind: 'master', process, state: 'contending' });

/** Like a coord of release 1.5, it answers only `quorum.state`. */
function startCoord(id: number, role: string): void {
  const { transport } = world.ports(`status-${id}`);
  const status = { id, role, decidedUpTo: 1, isServing: true, members: [1, 2, 3], observers: [] };
  transport.subscribe('mz.quorum.state', ({ reply }) =>
    transport.publish(reply!, encode(status, 'msgpack')),
  );
}

it('shows coords that report no events as healthy', async () => {
  for (const id of [1, 2, 3]) startCoord(id, id === 1 ? 'leading' : 'following');
  expect(await getView()).toMatchObject({
    coords: [{ state: 'leading' }, { state: 'following' }, { state: 'following' }],
    failureTolerance: 1,
    pause: undefined,
    entries: [],
  });
});

it('blames no server while NATS delivers nothing', async () => {
  startCoord(1, 'leading');
  startMaster('master-1-aaaaaaaa');
  expect(await getView()).toBeDefined();
  world.intercept = () => 'lose';
  expect(await getView()).toBeUndefined();
});

it('dates an outage from the pause that a coord has recorded', async () => {
  startCoord(3, 'following');
  const { file } = startServer('coord-3', { kind: 'coord', process: 'coord-3' });
  const sinceMs = world.clock.wallMs();
  file.begin({ kind: 'paused' });
  world.run(3_600_000);
  expect(await getView()).toMatchObject({ pause: { sinceMs, mayBeOlder: false } });
});

it('keeps the row and the events of a silent master, until another takes its name', async () => {
  startCoord(1, 'leading');
  const { file, subscription } = startMaster('master-1-aaaaaaaa');
  file.record({ kind: 'started' });
  await getView();
  subscription.unsubscribe();
  expect(await getView()).toMatchObject({
    masters: [{ actor: 'master.master-1-aaaaaaaa', state: undefined }],
    entries: [{ message: 'master-1 started' }],
  });
  startMaster('master-1-bbbbbbbb');
  expect(await getView()).toMatchObject({
    masters: [{ actor: 'master.master-1-bbbbbbbb', state: 'contending' }],
  });
});

it('lists the masters that only their supervisor knows', async () => {
  const children = [true, false].map((runs, index) => {
    const server = `master-${index + 1}`;
    return { kind: 'master', server, process: server, runs } as const;
  });
  const { file } = startServer('supervisor', { kind: 'supervisor', process: 's', children });
  file.record({ kind: 'exited', server: 'master-2', cause: 'SIGKILL' });
  expect((await getView())!.masters).toMatchObject([
    { name: 'master-1', state: undefined, hasExited: false },
    { name: 'master-2', hasExited: true, lastExit: { cause: 'SIGKILL' } },
  ]);
});
