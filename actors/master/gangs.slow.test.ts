/** Gang tasks, on one master with fake agents. */
import { describe, expect, test } from 'vitest';
import type { AttemptId } from '#protocol/core/ids.ts';
import { MPI_GUARD_VARIABLES } from '#protocol/tasks/spec/mpi.ts';
import type { SubmitInput } from '#protocol/tasks/task-request.ts';
import { SmallCluster } from './testing/small-cluster.ts';

const threeRanks: Partial<SubmitInput> & { name: string } = {
  name: 'mpi',
  gang: { ranks: 3 },
  resources: { cpus: 2 },
};

function withAgents(count = 3, cluster = new SmallCluster()) {
  const master = cluster.master('m1');
  cluster.lead(master);
  const agents = Array.from({ length: count }, (_, index) => cluster.agent(`a${index}`, master));
  cluster.run(4_000);
  const listRanks = (id: string) =>
    (cluster.get(id).attempt?.ranks ?? []).map((rank) => ({
      ...rank,
      attemptId: rank.attemptId as AttemptId,
      agent: agents.find(({ agentId }) => agentId === rank.agentId)!,
    }));
  const start = (request = threeRanks) => {
    const id = cluster.submit(request);
    cluster.run(50);
    const ranks = listRanks(id);
    // Rank 0 of an MPI gang is sent last.
    for (const { agent, attemptId } of ranks.toReversed()) {
      agent.run(attemptId);
      cluster.run(20);
    }
    return { id, ranks };
  };
  return { cluster, master, agents, listRanks, start };
}

describe('a gang', () => {
  test('starts on all agents at once, and each rank knows its number and all hosts', () => {
    const { cluster, listRanks } = withAgents();
    const id = cluster.submit(threeRanks);
    cluster.run(50);
    const ranks = listRanks(id);
    expect(ranks.map(({ agentId }) => agentId)).toEqual(['a0', 'a1', 'a2']);
    const { info } = ranks[1]!.agent.attempts.get(ranks[1]!.attemptId)!.message;
    expect(info.command?.environment?.variables).toEqual([
      ...Object.entries(MPI_GUARD_VARIABLES).map(([name, value]) => ({ name, value })),
      { name: 'MESOZOO_TASK_NUMBER', value: '1' },
      { name: 'MESOZOO_RANK', value: '1' },
      { name: 'MESOZOO_RANKS', value: '3' },
      { name: 'MESOZOO_HOSTS', value: 'a0.host,a1.host,a2.host' },
    ]);
    expect(cluster.get(id).state).toBe('TASK_STAGING');
    for (const { agent, attemptId } of ranks) agent.run(attemptId);
    cluster.run(50);
    expect(cluster.get(id).state).toBe('TASK_RUNNING');
    ranks[0]!.agent.finish(ranks[0]!.attemptId);
    cluster.run(50);
    expect(cluster.get(id).state).toBe('TASK_RUNNING');
    for (const { agent, attemptId } of ranks.slice(1)) agent.finish(attemptId);
    cluster.run(50);
    expect(cluster.get(id)).toMatchObject({ state: 'TASK_FINISHED', exitCode: 0 });
    expect(cluster.listStates(id).at(-1)).toBe('TASK_FINISHED');
    expect(cluster.crashes).toEqual([]);
  });

  test('ends with the state of the first rank that fails, and the other ranks are killed', () => {
    const { cluster, start } = withAgents();
    const { id, ranks } = start();
    ranks[1]!.agent.status(ranks[1]!.attemptId, 'TASK_FAILED', {
      exitCode: 3,
      message: 'exit code 3',
    });
    cluster.run(50);
    expect(ranks[0]!.agent.killed).toEqual([ranks[0]!.attemptId]);
    expect(cluster.get(id)).toMatchObject({
      state: 'TASK_FAILED',
      exitCode: 3,
      message: 'rank 1 on a1.host: exit code 3',
    });
  });

  test.each([
    [{ mpi: true }, {}, false],
    [{ mpi: false }, {}, false],
    [{ endsWithFirst: true }, { keepsReport: true }, false],
    [{ endsWithFirst: true }, {}, true],
  ] as [{ mpi?: boolean; endsWithFirst?: boolean }, object, boolean][])(
    'with %o and %o makes MPI_Init fail: %s, and starts srun only for MPI',
    (fields, others, isGuarded) => {
      const { agent, attemptId } = withAgents().start({
        ...threeRanks,
        ...others,
        gang: { ranks: 3, ...fields },
      }).ranks[1]!;
      const command = JSON.stringify(agent.attempts.get(attemptId)!.message.info.command);
      expect(command.includes('PMI_PORT')).toBe(isGuarded);
      expect(command.includes('--run-gang')).toBe(fields.mpi === true);
    },
  );

  test.each([
    { sandbox: true },
    { image: 'debian' },
    { resources: { ports: 1 } },
    { keepsReport: true },
  ])('with mpi and %o is refused', (fields) => {
    const request = { name: 'mpi', command: 'true', gang: { ranks: 3, mpi: true }, ...fields };
    expect(withAgents().cluster.ask('task.submit', request)).toMatchObject({
      error: { message: expect.stringContaining('gang.mpi: MPI cannot be used') },
    });
  });

  test.each(['endsWithFirst', 'mpi'])('with %s ends when its first rank ends', (field) => {
    const { cluster, start } = withAgents();
    const { id, ranks } = start({ ...threeRanks, gang: { ranks: 3, [field]: true } });
    ranks[0]!.agent.finish(ranks[0]!.attemptId);
    cluster.run(50);
    expect(ranks.map(({ agent }) => agent.killed.length)).toEqual([0, 1, 1]);
    expect(cluster.get(id)).toMatchObject({ state: 'TASK_FINISHED', exitCode: 0 });
  });

  test.each([
    [true, { state: 'TASK_STAGING', attempts: 2 }],
    [false, { state: 'TASK_LOST', attempts: 1 }],
  ])('with requeue %s is lost with a rank, although the first has finished', (requeue, end) => {
    const { cluster, start } = withAgents();
    const { id, ranks } = start({
      ...threeRanks,
      requeue,
      gang: { ranks: 3, endsWithFirst: true },
    });
    ranks[0]!.agent.finish(ranks[0]!.attemptId);
    ranks[1]!.agent.status(ranks[1]!.attemptId, 'TASK_LOST', { reason: 'REASON_AGENT_RESTARTED' });
    cluster.run(500);
    expect(cluster.get(id)).toMatchObject(end);
  });

  test.each([
    [3, true, { state: 'TASK_FAILED', exitCode: 3, attempts: 1 }],
    [3, false, { state: 'TASK_FAILED', exitCode: 3 }],
    [0, true, { state: 'TASK_FINISHED', attempts: 1 }],
  ])(
    "exits with %i and requeue %s, beside a fault of another rank's host",
    (exitCode, requeue, end) => {
      const { cluster, start } = withAgents();
      const { id, ranks } = start({
        ...threeRanks,
        requeue,
        gang: { ranks: 3, endsWithFirst: true },
      });
      const state = exitCode === 0 ? 'TASK_FINISHED' : 'TASK_FAILED';
      ranks[0]!.agent.status(ranks[0]!.attemptId, state, {
        reason: 'REASON_COMMAND_EXITED',
        exitCode,
      });
      ranks[1]!.agent.status(ranks[1]!.attemptId, 'TASK_KILLED', {
        reason: 'REASON_TASK_KILLED',
        failedWithHost: true,
      });
      cluster.run(12_000);
      expect(cluster.get(id)).toMatchObject(end);
    },
  );

  test('of Slurm goes on when an agent restarts', () => {
    const { cluster, start } = withAgents();
    const gang = { ranks: 3, endsWithFirst: true };
    const { ranks } = start({ ...threeRanks, gang, keepsReport: true });
    ranks[1]!.agent.send({ type: 'leaving', epoch: ranks[1]!.agent.epoch, restarts: true });
    cluster.run(50);
    expect(ranks[0]!.agent.killed).toEqual([]);
  });

  test('delivers a signal to every rank while it runs', () => {
    const { cluster, start } = withAgents();
    const signal = (taskId: string) => cluster.ask('task.signal', { taskId, signal: 'SIGUSR1' });
    const { id } = start();
    expect(signal(id)).toMatchObject({ signalled: 3 });
    const waiting = cluster.submit({ name: 'later', dependsOn: [id] });
    expect(signal(waiting)).toMatchObject({ error: { code: 'NOT_RUNNING' } });
    cluster.ask('task.kill', { taskId: id });
    cluster.run(50);
    expect(signal(id)).toMatchObject({ error: { code: 'TASK_ENDED' } });
  });

  test('is killed as a whole', () => {
    const { cluster, agents, start } = withAgents();
    const { id } = start();
    cluster.ask('task.kill', { taskId: id });
    cluster.run(50);
    expect(agents.map(({ killed }) => killed.length)).toEqual([1, 1, 1]);
    expect(cluster.get(id).state).toBe('TASK_KILLED');
  });

  test('is queued again, without using an attempt, when one rank cannot start', () => {
    const { cluster, agents, listRanks } = withAgents();
    agents[2]!.refusal = 'REASON_AGENT_DRAINING';
    const id = cluster.submit(threeRanks);
    cluster.run(100);
    expect(agents[0]!.killed).toHaveLength(1);
    expect(cluster.get(id).state).toBe('TASK_QUEUED');
    agents[2]!.refusal = undefined;
    cluster.run(2_000);
    for (const { agent, attemptId } of listRanks(id)) agent.run(attemptId);
    cluster.run(50);
    expect(cluster.get(id).state).toBe('TASK_RUNNING');
  });

  test('continues after a failover', () => {
    const { cluster, master, start } = withAgents();
    const { id, ranks } = start();
    cluster.failOver(master);
    expect(cluster.get(id).state).toBe('TASK_RUNNING');
    for (const { agent, attemptId } of ranks) agent.finish(attemptId);
    cluster.run(1_000);
    expect(cluster.get(id)).toMatchObject({ state: 'TASK_FINISHED', attempts: 1 });
    expect(cluster.crashes).toEqual([]);
  });

  test('that fails while there is no leader is ended by the next leader', () => {
    const { cluster, master, start } = withAgents();
    const { id, ranks } = start();
    master.kill();
    ranks[0]!.agent.status(ranks[0]!.attemptId, 'TASK_FAILED', { exitCode: 1 });
    cluster.failOver(master);
    cluster.run(1_000);
    expect(ranks[1]!.agent.killed).toHaveLength(1);
    expect(cluster.get(id)).toMatchObject({ state: 'TASK_FAILED', exitCode: 1 });
  });

  test('that loses an agent is killed on the others, and queued again', () => {
    const { cluster, agents, start } = withAgents();
    const { id } = start({ ...threeRanks, requeue: true });
    agents[0]!.silent = true;
    cluster.run(15_000);
    expect(cluster.get(id).state).toBe('TASK_UNREACHABLE');
    cluster.run(300_000);
    expect(agents[1]!.killed).toHaveLength(1);
    expect(cluster.get(id)).toMatchObject({ state: 'TASK_QUEUED', reason: 'REASON_AGENT_REMOVED' });
  });

  test('is queued again if a rank has failed because the host of another went down', () => {
    const { cluster, start } = withAgents();
    const { id, ranks } = start({ ...threeRanks, requeue: true });
    const [peer, rebooted] = ranks;
    rebooted!.agent.silent = true;
    const failure = { exitCode: 1, reason: 'REASON_COMMAND_EXITED' } as const;
    peer!.agent.status(peer!.attemptId, 'TASK_FAILED', failure);
    cluster.run(315_000);
    expect(cluster.get(id)).toMatchObject({ state: 'TASK_QUEUED', reason: 'REASON_AGENT_REMOVED' });
  });

  test('that can never fit is refused at once, with the reason', () => {
    const { cluster } = withAgents();
    const tooMany = { name: 'mpi', command: 'true', gang: { ranks: 4 } };
    expect(cluster.refusal('task.submit', tooMany)).toMatchObject({
      code: 'GANG_TOO_LARGE',
      message: 'gang: the current agents could run 3 ranks of this size at the same time, not 4',
    });
    expect(cluster.ask('task.list', {}).tasks).toEqual([]);
    expect(cluster.ask('task.plan', tooMany)).toMatchObject({ runsNow: false, never: true });
    const tooLarge = { ...threeRanks, command: 'true', resources: { cpus: 5 } };
    expect(cluster.refusal('task.submit', tooLarge).message).toMatch(
      /^gang: it asks for more than any agent has/,
    );
    const shared = { ...tooMany, gang: { ranks: 4, perAgent: 2 } };
    expect(cluster.ask('task.plan', shared)).toMatchObject({
      runsNow: true,
      summary: 'it would run now, on a0.host, a1.host',
    });
  });

  test('waits until all ranks fit at the same time, and explains that', () => {
    const { cluster, agents } = withAgents();
    const small = cluster.submit({ name: 'small', resources: { cpus: 4 } });
    cluster.run(50);
    const id = cluster.submit(threeRanks);
    cluster.run(50);
    expect(cluster.ask('task.explain', { taskId: id })).toMatchObject({
      waitingFor: 'resources',
      summary: expect.stringContaining(
        'its 3 ranks must start at the same time, and 2 of 3 agents have enough free resources',
      ),
    });
    for (const agent of agents) if (agent.attempts.size > 0) agent.finish(cluster.attempt(small));
    cluster.run(50);
    expect(cluster.get(id).state).toBe('TASK_STAGING');
  });

  test('has output by rank', () => {
    const { cluster, start } = withAgents();
    const { id } = start();
    expect(cluster.ask('task.output', { taskId: id, rank: 2 })).toMatchObject({ data: 'hi\n' });
    expect(cluster.refusal('task.output', { taskId: id, rank: 3 })).toMatchObject({
      code: 'BAD_REQUEST',
      message: `rank: task ${id} has 3 ranks, counted from 0`,
    });
  });
});

test.each([
  [false, 'running', 'TASK_LOST'],
  // Only the signal in its last status shows that its command has started.
  [false, 'starting', 'TASK_LOST'],
  [false, 'launching', 'TASK_QUEUED'],
  [true, 'running', 'TASK_QUEUED'],
])('a host refuses a rank (requeue: %s) while another is %s: %s', (requeue, phase, state) => {
  const { cluster, listRanks } = withAgents();
  const id = cluster.submit({ ...threeRanks, requeue });
  cluster.run(50);
  const [bad, ...others] = listRanks(id);
  for (const { agent, attemptId } of others) {
    if (phase === 'running') agent.run(attemptId);
    agent.slowToKill = phase === 'launching';
  }
  cluster.run(50);
  bad!.agent.status(bad!.attemptId, 'TASK_LOST', { reason: 'REASON_INSUFFICIENT_RESOURCES' });
  cluster.run(50);
  for (const { agent, attemptId } of phase === 'launching' ? others : [])
    agent.status(attemptId, 'TASK_KILLED', { reason: 'REASON_TASK_KILLED_DURING_LAUNCH' });
  cluster.run(450);
  expect(cluster.get(id).state).toBe(state);
});
