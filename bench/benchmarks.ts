/** The benchmarks of `npm run bench`. */

export interface Benchmark {
  readonly name: string;
  /** The entry point, relative to this directory. */
  readonly file: string;
  readonly measures: string;
  /** Added to NODE_OPTIONS. */
  readonly nodeOptions?: string;
}

export const benchmarks: readonly Benchmark[] = [
  {
    name: 'general',
    file: 'measure/main.ts',
    measures: 'znodes and tasks over NATS, start, failover and inspection',
  },
  {
    name: 'interfaces',
    file: 'interfaces/main.ts',
    measures: 'each feature through each interface, at two sizes, beside its floor',
  },
  {
    name: 'coord',
    file: 'coord/main.ts',
    measures: "the quorum in ZooKeeper's protocol, beside ZooKeeper and the previous release",
  },
  {
    name: 'coord-faults',
    file: 'coord/faults/main.ts',
    measures: 'a failover on fast and slow disks, and a mass expiry, beside ZooKeeper',
  },
  {
    name: 'sessions',
    file: 'coord/sessions/main.ts',
    measures: 'the most sessions that a quorum holds, beside ZooKeeper',
  },
  {
    name: 'timeline',
    file: 'coord/timeline/main.ts',
    measures: 'writes per second through failures, as a chart',
  },
  {
    name: 'million',
    file: 'coord/million/main.ts',
    measures: 'three coords with a million znodes',
  },
  {
    name: 'burst',
    file: 'coord/million/burst.ts',
    measures: "a coord's memory after a burst of znodes",
  },
  { name: 'import', file: 'coord/million/import.ts', measures: "the import of ZooKeeper's data" },
  {
    name: 'scheduler',
    file: 'scheduler/main.ts',
    measures: "the master's cpu time in large clusters",
    // As the supervisor starts a master.
    nodeOptions: '--max-semi-space-size=8',
  },
  {
    name: 'turns',
    file: 'scheduler/longest-turn.ts',
    measures: "the master's longest turn in operations on very many tasks",
  },
  {
    name: 'failover',
    file: 'scale/failover.ts',
    measures: 'a leading master that is killed, frozen or cut off, beside the previous release',
  },
  {
    name: 'agents',
    file: 'scale/agents.ts',
    measures: '200 real agents: idle cost, an array and a failover, beside the previous release',
  },
  {
    name: 'queue',
    file: 'scale/queue.ts',
    measures: '200,000 queued tasks: memory, ps and failovers, beside the previous release',
  },
  {
    name: 'policies',
    file: 'policies/main.ts',
    measures: 'waiting times and utilisation under each policy',
  },
  {
    name: 'tasks',
    file: 'tasks/main.ts',
    measures: 'the overhead of a task, beside other schedulers',
  },
  {
    name: 'python',
    file: 'python/main.ts',
    measures: "Python's executor, beside submitit on Slurm and HyperQueue",
  },
  { name: 'calls', file: 'calls/main.ts', measures: 'Calls of functions, beside BullMQ' },
  { name: 'workflows', file: 'workflows/main.ts', measures: 'workflows, beside DBOS and Restate' },
  {
    name: 'python-pool',
    file: 'python/pool.ts',
    measures: "Python's pool, beside dask.distributed and a process pool",
  },
  {
    name: 'commands',
    file: 'commands/main.ts',
    measures: 'ps, squeue and submit with short and long queues, beside the previous release',
  },
  {
    name: 'bytes',
    file: 'bytes/main.ts',
    measures: 'long output and many small files, beside cat, cp, Nomad and Slurm',
  },
  {
    name: 'sources',
    file: 'sources/main.ts',
    measures: 'sending a directory to another host, beside rsync and cp',
  },
  {
    name: 'history',
    file: 'history/main.ts',
    measures: 'three years of jobs: disk and sacct, beside slurmdbd and the previous release',
  },
  {
    name: 'requests',
    file: 'tasks/requests/main.ts',
    measures:
      'the cpu time of a task under several loads, beside HyperQueue and the previous release',
  },
  {
    name: 'agent',
    file: 'agent/main.ts',
    measures: "an agent's cost of starting, monitoring and recovering tasks",
  },
  {
    name: 'services',
    file: 'services/main.ts',
    measures: 'a service through updates and failures, beside Nomad and the previous release',
  },
  { name: 'proxy', file: 'proxy/main.ts', measures: 'the HTTP proxy, beside Traefik' },
  {
    name: 'lending',
    file: 'lending/main.ts',
    measures: "RU and a service's latency, with and without revocable tasks",
  },
  { name: 'mesos', file: 'mesos/main.ts', measures: "the cost of Mesos' HTTP API" },
  { name: 'mpi', file: 'mpi/main.ts', measures: 'an MPI job, beside Slurm' },
  { name: 'spark', file: 'spark/main.ts', measures: 'a Spark job, beside Spark standalone' },
  {
    name: 'kubernetes',
    file: 'kubernetes/main.ts',
    measures: "the API server's writes through the adapter, beside etcd",
  },
  { name: 'idle', file: 'idle/main.ts', measures: 'cpu time and memory of an idle cluster' },
  { name: 'busy', file: 'busy/main.ts', measures: 'a cluster on an overloaded host' },
  { name: 'web-ui', file: 'web-ui/main.ts', measures: 'the task list with 100,000 tasks' },
];
