/**
 * Uses mesos-framework to launch two instances of a service, and kills each once it runs. Argument:
 * a master's port.
 */
const { userInfo } = require('node:os');
const { Mesos, Scheduler } = require('mesos-framework');

const { CommandInfo } = Mesos.getMesos();
const scheduler = new Scheduler({
  port: process.argv[2],
  user: userInfo().username,
  frameworkName: 'sleepers',
  // The default of 10 seconds is shorter than the heartbeat interval.
  masterConnectionTimeout: 120,
  logging: { level: 'error', path: '.', fileName: 'framework.log' },
  tasks: {
    sleeper: {
      priority: 1,
      instances: 2,
      commandInfo: new CommandInfo(null, null, true, 'test -n "$HOST" && sleep 600'),
      resources: { cpus: 0.1, mem: 32, ports: 1, disk: 0 },
    },
  },
});

const killed = new Set();
scheduler.on('update', ({ status }) => {
  console.log(status.task_id.value.split('.')[1], status.state, status.message ?? '');
  if (status.state === 'TASK_RUNNING') scheduler.kill(status.task_id.value, status.agent_id.value);
  else if (status.state === 'TASK_KILLED') killed.add(status.task_id.value);
  else if (status.state !== 'TASK_STARTING') process.exit(1);
  if (killed.size === 2) scheduler.teardown();
});
scheduler.on('error', ({ message }) => console.log(message));
scheduler.on('sent_teardown', () => process.exit(0));
scheduler.on('ready', () => scheduler.subscribe());
