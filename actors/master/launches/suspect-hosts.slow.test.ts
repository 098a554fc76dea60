/**
 * A bad host is found by comparison, and no command is repeated for that
 * (docs/design/scheduling.md#comparing-hosts).
 */
import { describe, expect, test } from 'vitest';
import type { StatusUpdate } from '#protocol/agents/messages.ts';
import type { ClusterState } from '#protocol/cluster/cluster-api.ts';
import { assessHealth } from '#protocol/cluster/health.ts';
import type { SubmitInput } from '#protocol/tasks/task-request.ts';
import { formatTaskNumber } from '#protocol/tasks/text/task-label.ts';
import { treePaths } from '#protocol/znodes/paths.ts';
import { AGED_MS } from '../scheduling/backfill/aging.ts';
import { SmallCluster } from '../testing/small-cluster.ts';

/** How an attempt fails. Without `afterMs`, its command does not start. */
type Failure = Partial<StatusUpdate> & { readonly afterMs?: number };
type Request = Partial<SubmitInput>;

const RUN_MS = 2_000;
const exit: Failure = { afterMs: 20, reason: 'REASON_COMMAND_EXITED', exitCode: 1 };
const failures = {
  exit,
  'no start': { reason: 'REASON_LAUNCH_FAILED' },
  'no program': { ...exit, exitCode: 127, notExecuted: true },
  signal: { afterMs: 500, reason: 'REASON_COMMAND_SIGNALLED', signal: 'SIGSEGV' },
  hang: { afterMs: 60_000, reason: 'REASON_MAX_COMPLETION_TIME_REACHED' },
  'no wrapper': { afterMs: 500, state: 'TASK_LOST', reason: 'REASON_EXIT_UNKNOWN' },
} satisfies Record<string, Failure>;

const timeout: Failure = { ...failures.hang, afterMs: 20 };

const getAgentId = (host: number) => `h${host}-000000-M01234567-S1`;
const pinTo = (host: number) => ({
  constraints: [{ attribute: 'agentId', equals: getAgentId(host) }],
});

/** Joined hosts of two cpus. `fail` decides how each attempt ends. */
function createLab(hostCount = 3) {
  const cluster = new SmallCluster();
  const numbers = Array.from({ length: hostCount }, (_, host) => host);
  const common = { address: '10.0.0.1', coords: [], masters: 0, joined: {} };
  const hosts = numbers.map((host) => ({ ...common, id: `h${host}-000000`, name: `h${host}` }));
  cluster.coord.write('create', { path: treePaths.hostRegistry, data: JSON.stringify({ hosts }) });
  const master = cluster.master('m1');
  cluster.lead(master);
  const agents = numbers.map((host) => cluster.agent(getAgentId(host), master, { cpus: 2 }));
  /** The hosts of each task's launches. */
  const launches = new Map<string, number[]>();
  const lab = {
    ...{ cluster, master, agents, launches },
    runMs: RUN_MS,
    fail: (_host: number, _taskId: string, _name: string): Failure | undefined => undefined,
    submitArray(request: Request = {}) {
      const id = cluster.submit({ name: 'job', array: { indices: '1-30' }, ...request });
      return Array.from({ length: 30 }, (_, at) => `${id}_${at + 1}`);
    },
    /** Each job may have failed before the next is submitted. */
    submitEach: (request: Request = {}) =>
      Array.from({ length: 30 }, (_, at) => {
        cluster.run(300);
        return cluster.submit({ name: `job-${at}`, ...request });
      }),
    listEnds: (ids: string[]) => [...new Set(ids.map((id) => cluster.listStates(id).at(-1)))],
    listFailed: (ids: string[]) => ids.filter((id) => cluster.get(id).state === 'TASK_FAILED'),
    countLaunchesMax: () => Math.max(...launches.values().map(({ length }) => length)),
    listFaults() {
      const state = cluster.ask('cluster.state', {}) as unknown as ClusterState;
      const { problems } = assessHealth({ coords: [], hasQuorum: true, state });
      return problems.filter(({ code }) => code === 'AGENT_FAULT');
    },
    listProblems: (): string[] => lab.listFaults().map(({ message }) => message),
  };
  for (const [host, agent] of agents.entries())
    agent.onLaunch = ({ attemptId, info }) => {
      const taskId = attemptId.split('.')[0]!;
      launches.set(taskId, [...(launches.get(taskId) ?? []), host]);
      const failure = lab.fail(host, taskId, info.name);
      const { afterMs, state = 'TASK_FAILED', ...fields } = failure ?? { afterMs: lab.runMs };
      if (afterMs !== undefined) agent.run(attemptId);
      agent.ports.clock.after(afterMs ?? 5, () => {
        if (agent.killed.includes(attemptId)) return;
        if (failure === undefined) agent.finish(attemptId);
        else agent.status(attemptId, state, fields);
      });
    };
  cluster.run(4_000);
  return lab;
}

function createBadLab(failure: Failure = exit, bad = 0) {
  const lab = createLab();
  lab.fail = (host) => (host === bad ? failure : undefined);
  return lab;
}

const naming = (host: number) => [
  expect.stringMatching(
    `^host h${host} .* tasks of local .*"mesozoo explain \\d+(_\\d+)?".*"mesozoo agent undrain h${host}-000000"`,
  ),
];

const RETRY = { retry: { attempts: 2, delaySeconds: 0 } };

describe('one bad host of three', () => {
  test("is only a warning on the evidence of one user's jobs", () => {
    const lab = createBadLab();
    lab.submitArray();
    lab.cluster.run(25_000);
    expect(lab.listFaults()).toMatchObject([{ severity: 'warning', owner: 'local' }]);
  });

  describe.each(['submitArray', 'submitEach'] as const)('with %s', (submit) => {
    test.each(['exit', 'signal'] as const)(
      'costs four jobs at most, and names them: %s',
      (kind) => {
        const lab = createBadLab(failures[kind]);
        const ids = lab[submit]();
        lab.cluster.run(25_000);
        const failed = lab.listFailed(ids);
        expect(failed).toEqual(ids.filter((id) => lab.launches.get(id)![0] === 0));
        expect([3, 4]).toContain(failed.length);
        expect([lab.countLaunchesMax(), lab.listProblems()]).toEqual([1, naming(0)]);
        const numbers = failed.map((id) => formatTaskNumber(lab.cluster.get(id)));
        expect(lab.listProblems()[0]).toContain(`"mesozoo retry ${numbers.join(' ')}"`);
        expect(lab.listFaults()).toMatchObject([{ tasks: numbers, agentId: getAgentId(0) }]);
      },
    );

    test.each<[keyof typeof failures, Request]>([
      ['exit', RETRY],
      ['signal', RETRY],
      ['no start', { requeue: false }],
      ['no program', { requeue: false }],
      ['no wrapper', {}],
    ])('costs no job, and is named: %s, with %j', (kind, request) => {
      const lab = createBadLab(failures[kind]);
      const ids = lab[submit](request);
      lab.cluster.run(25_000);
      expect([lab.listEnds(ids), lab.countLaunchesMax()]).toEqual([['TASK_FINISHED'], 2]);
      expect(lab.agents[0]!.started.length).toBeLessThanOrEqual(4);
      expect(lab.listProblems()).toEqual(naming(0));
      expect(lab.listProblems()[0]).not.toContain('mesozoo retry');
    });

    test.each([{}, RETRY])('gets no further job of a long queue, with %j', (request) => {
      const lab = createBadLab();
      lab.runMs = 100_000;
      const ids = lab[submit](request);
      lab.cluster.run(850_000);
      expect(lab.agents[0]!.started.length).toBeLessThanOrEqual(4);
      expect(lab.listFailed(ids)).toHaveLength(
        'retry' in request ? 0 : lab.agents[0]!.started.length,
      );
      expect(lab.listProblems()).toEqual(naming(0));
    });
  });

  test('is found if jobs hang there until their time limit', () => {
    const lab = createBadLab(failures.hang);
    lab.runMs = 25_000;
    const ids = lab.submitArray(RETRY);
    lab.cluster.run(250_000);
    expect([lab.listEnds(ids), lab.listProblems()]).toEqual([['TASK_FINISHED'], naming(0)]);
  });

  test('is found if it breaks in the middle of the queue', () => {
    const lab = createLab();
    const ids = lab.submitArray();
    lab.cluster.run(4_500);
    lab.fail = (host) => (host === 1 ? exit : undefined);
    lab.cluster.run(20_000);
    expect(lab.listFailed(ids).length).toBeLessThanOrEqual(4);
    expect(lab.listProblems()).toEqual(naming(1));
  });

  test('is told from jobs that fail by themselves', () => {
    const lab = createLab();
    const isFaulty = (id: string) => Number(id.split('_')[1]) <= 12;
    lab.fail = (host, id) => (host === 2 || isFaulty(id) ? exit : undefined);
    lab.submitArray();
    lab.cluster.run(60_000);
    expect([lab.countLaunchesMax(), lab.listProblems()]).toEqual([1, naming(2)]);
  });

  test('is not the last host that a corrected job reaches after a faulty one has failed everywhere', () => {
    const lab = createLab();
    lab.fail = (_, __, name) => (name === 'faulty' ? exit : undefined);
    lab.submitArray({ name: 'faulty' });
    lab.cluster.run(6_000);
    for (const host of [0, 1, 0, 1]) lab.cluster.submit({ name: 'corrected', ...pinTo(host) });
    lab.cluster.run(60_000);
    expect(lab.listProblems()).toEqual([]);
  });

  test('costs no job with a retry if it is the first to return to a new leader', () => {
    const lab = createBadLab({ ...exit, afterMs: 1_200 });
    const ids = lab.submitArray(RETRY);
    lab.cluster.run(500);
    for (const agent of lab.agents.slice(1)) agent.silent = true;
    lab.cluster.failOver(lab.master);
    lab.cluster.run(4_000);
    for (const agent of lab.agents) agent.silent = false;
    lab.cluster.run(25_000);
    expect([lab.listEnds(ids), lab.listProblems()]).toEqual([['TASK_FINISHED'], naming(0)]);
  });

  test('is found among the hosts of gangs, although another rank reports the failure', () => {
    const lab = createLab();
    const getHosts = (id: string) => lab.cluster.get(id).attempt!.ranks!.map((one) => one.agentId);
    const isOnBadHost = (id: string) => lab.launches.get(id)!.slice(-2).includes(0);
    const ids = Array.from({ length: 10 }, () =>
      lab.cluster.submit({
        name: 'job',
        gang: { ranks: 2 },
        resources: { cpus: 2 },
        held: true,
        ...RETRY,
      }),
    );
    for (const [host, agent] of lab.agents.entries())
      agent.onLaunch = ({ attemptId }) => {
        const id = attemptId.split('.')[0]!;
        lab.launches.set(id, [...(lab.launches.get(id) ?? []), host]);
        agent.run(attemptId);
        agent.ports.clock.after(100, () => {
          if (!isOnBadHost(id)) agent.finish(attemptId);
          else if (host !== 0) agent.status(attemptId, 'TASK_FAILED', { exitCode: 1 });
        });
      };
    for (const taskId of ids) lab.cluster.ask('task.release', { taskId });
    lab.cluster.run(10_000);
    // Nothing tells the two hosts of the first gang apart.
    expect(lab.listEnds(ids.slice(1))).toEqual(['TASK_FINISHED']);
    expect(getHosts(ids.at(-1)!)).not.toContain(getAgentId(0));
  });
});

describe('a backfill reservation', () => {
  /**
   * Host 0 has one free cpu, and the others none. Each host becomes free after its time in `seconds`,
   * which is the time limit of its job.
   */
  function createBusyLab(...seconds: number[]) {
    const lab = createLab();
    const { cluster } = lab;
    lab.fail = (host, _id, name) => {
      if (name === 'busy') return { afterMs: seconds[host]! * 1000, state: 'TASK_FINISHED' };
      return name === 'small' ? exit : undefined;
    };
    // They are another user's, because a pause lasts while jobs of the same batch run elsewhere.
    cluster.ask('user.add', { name: 'ada' });
    const busy = seconds.map((timeoutSeconds, host) => {
      const resources = { cpus: host === 0 ? 1 : 2 };
      const request = { name: 'busy', command: 'true', timeoutSeconds, resources, ...pinTo(host) };
      return cluster.ask('as.ada.task.submit', request).taskId;
    });
    return {
      ...lab,
      freeHost0: () => cluster.ask('task.kill', { taskId: busy[0] }),
      submitLarge: () => cluster.submit({ name: 'large', resources: { cpus: 2 } }),
      /** Three short jobs fail on host 0. Their priority lets them pass a reservation's holder. */
      suspectHost0(priority = 0) {
        const request = { timeoutSeconds: 1, requeue: false, priority };
        for (const _ of [1, 2, 3]) cluster.submit({ name: 'small', ...request });
        cluster.run(1_000);
        const taskId = cluster.submit({ name: 'probe', ...request });
        cluster.run(100);
        expect(JSON.stringify(cluster.ask('task.explain', { taskId }))).toContain('in a row');
        cluster.ask('task.kill', { taskId });
      },
    };
  }

  test('is kept when its host becomes suspect', () => {
    const { cluster, launches, submitLarge, suspectHost0 } = createBusyLab(10, 1000, 1000);
    const large = submitLarge();
    suspectHost0();
    cluster.run(10_000);
    expect(launches.get(large)).toEqual([0]);
  });

  test('is kept when its host becomes suspect again', () => {
    const { cluster, launches, submitLarge, suspectHost0 } = createBusyLab(45, 1000, 1000);
    suspectHost0();
    const large = submitLarge();
    cluster.run(33_000);
    suspectHost0();
    cluster.run(10_000);
    expect(launches.get(large)).toEqual([0]);
  });

  test('on a sound host is kept when a suspect one becomes free', () => {
    const lab = createBusyLab(1000, 10, 1000);
    const large = lab.submitLarge();
    lab.suspectHost0();
    lab.freeHost0();
    lab.cluster.run(10_000);
    expect(lab.launches.get(large)).toEqual([1]);
  });

  test('that an aged job gets during a pause is on a sound host', () => {
    const { cluster, submitLarge, suspectHost0 } = createBusyLab(100_000, 200_000, 300_000);
    const large = submitLarge();
    cluster.run(2_000);
    suspectHost0(5);
    cluster.world.clock.wallOffsetMs += AGED_MS;
    cluster.run(3_000);
    const readReservations = () => {
      const { data } = cluster.coord.nodes.get(`${treePaths.backfill}/reservations`)!;
      return JSON.parse(Buffer.from(data).toString());
    };
    expect(readReservations()).toEqual([[large, [getAgentId(1)]]]);
    // The job has kept its age, so it gets a reservation again after it was outranked.
    cluster.run(30_000);
    cluster.submit({ name: 'urgent', priority: 5 });
    cluster.run(5_000);
    expect(readReservations()).toEqual([[large, [getAgentId(0)]]]);
  });

  test('keeps its job from no host if all are suspect', () => {
    const lab = createLab(2);
    const { cluster } = lab;
    lab.fail = (_host, _id, name) => (name === 'small' ? exit : { afterMs: 1e6 });
    const [, taskId] = [0, 1].map((host) =>
      cluster.submit({ name: 'busy', timeoutSeconds: 1000 + host * 1000, ...pinTo(host) }),
    );
    const large = cluster.submit({ name: 'large', resources: { cpus: 2 } });
    const request = { timeoutSeconds: 1, requeue: false, resources: { cpus: 0.5 } };
    cluster.submit({ name: 'small', array: { indices: '1-16' }, ...request });
    cluster.run(1_000);
    cluster.ask('task.kill', { taskId });
    cluster.run(1_000);
    expect(lab.launches.get(large)).toEqual([1]);
  });

  test('that is lost during a pause keeps its job from the host no longer than that', () => {
    const lab = createBusyLab(1000, 500, 1000);
    const large = lab.submitLarge();
    lab.suspectHost0();
    lab.cluster.submit({ name: 'urgent', resources: { cpus: 2 }, priority: 5, ...pinTo(1) });
    lab.freeHost0();
    lab.cluster.run(20_000);
    expect(lab.launches.get(large)).toBeUndefined();
    lab.cluster.run(12_000);
    expect(lab.launches.get(large)).toEqual([0]);
  });

  test('does not lead a whole queue to a bad host', () => {
    const lab = createBadLab();
    lab.cluster.ask('policy.set', { policy: 'fcfs', strict: true });
    const ids = lab.submitArray({ timeoutSeconds: 10, resources: { cpus: 2 }, ...RETRY });
    lab.cluster.run(25_000);
    // Three make it suspect, and one more may have reserved it by then.
    expect(lab.agents[0]!.started.length).toBeLessThanOrEqual(4);
    lab.cluster.run(25_000);
    expect(lab.listEnds(ids)).toEqual(['TASK_FINISHED']);
  });
});

describe('the problem', () => {
  function createNamed() {
    const lab = createBadLab();
    lab.submitArray();
    lab.cluster.run(20_000);
    lab.fail = () => undefined;
    return lab;
  }

  test('outlasts a failover, until an operator clears it', () => {
    const { cluster, master, listProblems } = createNamed();
    const before = listProblems();
    const next = cluster.failOver(master);
    cluster.run(2_000);
    expect([before, listProblems()]).toEqual([naming(0), before]);
    cluster.ask('cluster.undrain', { agentId: getAgentId(0) });
    expect(listProblems()).toEqual([]);
    cluster.failOver(next);
    cluster.run(2_000);
    expect(listProblems()).toEqual([]);
  });

  test('keeps jobs away for good, until one that is pinned there succeeds', () => {
    const { cluster, agents, listProblems } = createNamed();
    const before = agents[0]!.started.length;
    cluster.run(100_000);
    cluster.submit({ name: 'job', array: { indices: '1-30' } });
    cluster.run(20_000);
    expect([agents[0]!.started.length, listProblems()]).toEqual([before, naming(0)]);
    cluster.submit({ name: 'job', ...pinTo(0) });
    cluster.run(3_000);
    expect(listProblems()).toEqual([]);
  });

  test("keeps only its owner's jobs away", () => {
    const { cluster, agents, listProblems } = createNamed();
    const before = agents[0]!.started.length;
    const request = { name: 'job', command: 'true', array: { indices: '1-6' } };
    cluster.ask('task.submit', request);
    cluster.run(5_000);
    expect(agents[0]!.started).toHaveLength(before);
    cluster.ask('user.add', { name: 'ada' });
    cluster.ask('as.ada.task.submit', request);
    cluster.run(3_000);
    expect([agents[0]!.started.length, listProblems()]).toEqual([before + 2, naming(0)]);
  });
});

describe("a job's own fault", () => {
  test.each<[Request, Failure, number]>([
    [{}, exit, 1],
    [{}, failures.signal, 1],
    [{}, { ...exit, failedWithHost: true }, 1],
    [{ timeoutSeconds: 60 }, { ...timeout, used: { cpuSeconds: 0 } }, 1],
    [{ retry: { attempts: 1 } }, exit, 1],
    [{ retry: { attempts: 3, delaySeconds: 0 } }, exit, 3],
    [{ retry: { attempts: 3, delaySeconds: 0 } }, { ...exit, failedWithHost: true }, 3],
    [{}, failures['no start'], 2],
  ])('with %j and %j launches it %i times, without a delay or blame', (request, failure, count) => {
    const lab = createLab();
    lab.fail = () => failure;
    const ids = lab.submitArray(request);
    lab.cluster.run(5_000);
    expect([lab.listEnds(ids), lab.listProblems()]).toEqual([['TASK_FAILED'], []]);
    expect(new Set(lab.launches.values().map(({ length }) => length))).toEqual(new Set([count]));
  });

  test('blames no host if two jobs are flaky', () => {
    const lab = createLab();
    lab.fail = (host) => (host === 0 && lab.agents[0]!.started.length <= 2 ? exit : undefined);
    const ids = lab.submitArray();
    lab.cluster.run(20_000);
    expect([lab.listFailed(ids).length, lab.listProblems()]).toEqual([2, []]);
  });

  test('blames no host if its owner corrects it, and costs the correction one pause', () => {
    const lab = createLab(2);
    const { cluster } = lab;
    lab.fail = (_host, _id, name) => ({ typo: exit, long: { afterMs: 1e7 } })[name];
    cluster.submit({ name: 'long', ...pinTo(1) });
    cluster.run(100_000);
    for (const _ of [1, 2, 3]) {
      cluster.submit({ name: 'typo', resources: { cpus: 2 } });
      cluster.run(12_000);
    }
    const small = [1, 2].map(() => cluster.submit({ name: 'job' }));
    const large = cluster.submit({ name: 'job', resources: { cpus: 2 } });
    cluster.run(10_000);
    expect([lab.listEnds(small), lab.listProblems()]).toEqual([['TASK_FINISHED'], []]);
    cluster.run(15_000);
    expect(lab.listEnds([large])).toEqual(['TASK_FINISHED']);
  });

  test('ends a job at once, although the other host is busy', () => {
    const lab = createLab(2);
    lab.fail = (_host, _id, name) => (name === 'long' ? { afterMs: 1e7 } : exit);
    lab.cluster.submit({ name: 'long', resources: { cpus: 2 }, ...pinTo(1) });
    const id = lab.cluster.submit({ name: 'job' });
    lab.cluster.run(500);
    expect(lab.cluster.get(id)).toMatchObject({ state: 'TASK_FAILED', attempts: 1 });
  });
});

describe('a retry', () => {
  /** A long job fills one of two hosts, and a job with a retry then fails on the other. */
  function failBesideLongJob(laterMs: number) {
    const lab = createLab(2);
    const { cluster } = lab;
    lab.fail = (_host, _id, name) => (name === 'long' ? { afterMs: 1e9 } : exit);
    cluster.submit({ name: 'long', resources: { cpus: 2 }, ...pinTo(1) });
    cluster.run(laterMs);
    const id = cluster.submit({ name: 'job', ...RETRY });
    cluster.run(40_000);
    return { cluster, getTask: () => cluster.get(id) };
  }

  test('returns to its host if the others are full of unrelated jobs', () => {
    const { getTask } = failBesideLongJob(100_000);
    expect(getTask()).toMatchObject({ state: 'TASK_FAILED', attempts: 2 });
  });

  test('waits for the host of a job that was submitted with it, unless that is drained', () => {
    const { cluster, getTask } = failBesideLongJob(0);
    expect(getTask()).toMatchObject({ state: 'TASK_QUEUED', attempts: 1 });
    cluster.ask('cluster.drain', { agentId: getAgentId(1) });
    cluster.run(31_000);
    expect(getTask()).toMatchObject({ state: 'TASK_FAILED', attempts: 2 });
  });

  test('waits a day at most', () => {
    const { cluster, getTask } = failBesideLongJob(0);
    const skipHours = (hours: number) => {
      cluster.world.clock.wallOffsetMs += hours * 3_600_000;
      cluster.run(31_000);
    };
    skipHours(23);
    expect(getTask()).toMatchObject({ state: 'TASK_QUEUED', attempts: 1 });
    skipHours(1);
    expect(getTask()).toMatchObject({ state: 'TASK_FAILED', attempts: 2 });
  });
});

test.each([true, false])(
  'a job that times out runs once, and its message names an outage of its directory (%s)',
  (hasOutage) => {
    const lab = createLab(1);
    const [agent] = lab.agents;
    const cwd = '/home/ada';
    agent!.directories.set(cwd, '1:2:3');
    lab.fail = () => failures.hang;
    const id = lab.cluster.submit({ name: 'job', cwd, cwdMarker: '1:2:3' });
    lab.cluster.run(5_000);
    if (hasOutage) agent!.obstacle = { kind: 'directory', path: cwd, message: 'no answer' };
    lab.cluster.run(20_000);
    agent!.obstacle = undefined;
    lab.cluster.run(40_000);
    const { state, attempts, message = '' } = lab.cluster.get(id);
    expect([state, attempts, message.includes('outage')]).toEqual(['TASK_FAILED', 1, hasOutage]);
  },
);
