import { expect, test } from 'vitest';
import { VirtualWorld } from '#actors/testing/virtual-world.ts';
import { formatProblem } from '#protocol/cluster/problems.ts';
import { describeMissingRoute, readRouteReport } from '#protocol/cluster/routes.ts';
import { createSubjects } from '#protocol/nats/subjects.ts';
import { RouteMonitor } from './route-monitor.ts';

function startHosts() {
  const world = new VirtualWorld();
  const subjects = createSubjects('mz');
  const errors: string[] = [];
  const reports = new Set<string>();
  world.ports('master').transport.subscribe(subjects.supervisors('unheard'), ({ payload }) => {
    const { host, others } = readRouteReport(payload)!;
    reports.add(`${host} misses ${others}`);
  });
  const start = (localName: string) => {
    world.run(700);
    const reportError = (text: string) => errors.push(text);
    return new RouteMonitor({ ...world.ports(localName), subjects, localName, reportError });
  };
  const cut = (forMs: number, ...links: string[]) => {
    world.intercept = ({ from, to }) => (links.includes(from + to) ? 'lose' : 'deliver');
    world.run(forMs);
    world.intercept = () => 'deliver';
    world.run(10_000);
  };
  const monitors = ['a', 'b', 'c'].map(start);
  world.run(10_000);
  return { world, monitors, errors, reports, start, cut };
}

test('both hosts report a missing route until it is back, and log it once', () => {
  const { world, errors, reports, cut } = startHosts();
  cut(20_000, 'ac', 'ca');
  expect(reports).toEqual(new Set(['a misses c', 'c misses a']));
  expect(errors).toEqual(Array(2).fill(formatProblem(describeMissingRoute('a', 'c'))));
  reports.clear();
  world.run(20_000);
  expect(reports.size).toBe(0);
});

test('a short cut, an isolated host, and a host whose routes open one by one are not reported', () => {
  const { reports, start, cut } = startHosts();
  cut(7000, 'ac', 'ca');
  cut(60_000, 'ac', 'ca', 'bc', 'cb');
  start('d');
  cut(5000, 'ad', 'da');
  expect(reports.size).toBe(0);
});

test('a subscription that one route does not know is made again, and not reported', () => {
  const { world, reports } = startHosts();
  const ports = world.ports('d');
  new RouteMonitor({
    ...ports,
    subjects: createSubjects('mz'),
    localName: 'd',
    reportError: () => undefined,
  });
  world.run(10_000);
  const { registered } = ports.transport;
  const [hidden] = registered;
  world.intercept = ({ from, to }) =>
    from + to === 'ad' && registered.has(hidden!) ? 'lose' : 'deliver';
  world.run(60_000);
  expect(reports.size).toBe(0);
});

test.each([0, 2000, 4000, 6000])(
  'hosts that stop %i ms apart and return are not reported',
  (apartMs) => {
    const { world, monitors, reports, start } = startHosts();
    monitors[2]!.stop();
    world.run(apartMs);
    monitors[1]!.stop();
    world.run(60_000);
    for (const name of ['b', 'c']) start(name);
    world.run(60_000);
    expect(reports.size).toBe(0);
  },
);
