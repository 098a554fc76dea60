/** Batch tasks that are under way when a cluster is killed. After a reboot, they end at once. */
import type { TaskView } from '#protocol/tasks/task-views.ts';
import { type Run, TASK, waitForState } from './contents.ts';

export const ELEMENTS = 80;
const SLEEP = 'sleep 100000';
const UNTIL_REBOOT = `'[ ! -e /run/busy ] || ${SLEEP}'`;
const submit = (name: string) => `mesozoo submit --detach --name busy-${name} ${TASK}`;
const waitFor = (name: string, state: string) => waitForState(`busy-${name}`, state);

/** Leaves one task running, one being killed, and with several agents a gang. */
export async function startBusyTasks(hosts: readonly Run[], agents: number): Promise<void> {
  for (const run of hosts) await run('touch /run/busy');
  const run = hosts[0]!;
  const killing = {
    name: 'busy-killing',
    command: `trap "" TERM; echo ready; ${SLEEP}`,
    killGraceSeconds: 3000,
    resources: { cpus: 0.1, mem: 32 },
  };
  if (agents > 1)
    await run(`${submit('gang')} --nodes ${agents} -- ${UNTIL_REBOOT}
      ${waitFor('gang', 'running')}`);
  await run(`${submit('running')} -- ${UNTIL_REBOOT}
    echo '${JSON.stringify({ tasks: [killing] })}' >job.json
    mesozoo submit --detach --no-cwd --export NONE -f job.json
    ${waitFor('running', 'running')}
    until mesozoo logs busy-killing | grep -q ready; do sleep 0.2; done
    mesozoo kill busy-killing &>/dev/null &
    ${waitFor('killing', 'killing')}
    kill $! || true`);
}

/**
 * Freezes the agents of a single host in the middle of an array. Then queues a task behind it, and
 * launches one that no agent receives. Once elements are known to be short, they are prefetched, if
 * no other queue has tasks. Those behind element 60 then wait in its agent, which would return them
 * after a second.
 */
export async function freezeInArray(run: Run, tag: string): Promise<void> {
  const element = `[ $MESOZOO_INDEX -lt 60 ] || [ ! -p /run/reached ] || { echo >/run/reached; ${SLEEP}; }`;
  await run(`mkfifo /run/reached
    agents=$(node -p "require('./.mesozoo/processes.json').children
      .filter(({ name }) => name.startsWith('agent')).map(({ pid }) => pid).join(' ')")
    mesozoo hold queued-${tag} owned-${tag}
    ${submit('array')} --resource slot=1 --array 1-${ELEMENTS} -- '${element}'
    read -r </run/reached
    sleep 0.3
    kill -STOP $agents
    ${submit('staging')} -- true &
    ${submit('queued')} --resource slot=1 -- true &
    mesozoo release queued-${tag} owned-${tag}
    wait`);
}

export async function listBusyTasks(run: Run): Promise<TaskView[]> {
  const list = async (options: string): Promise<TaskView[]> =>
    JSON.parse(await run(`mesozoo ps --all --json ${options}`));
  const tasks = (await list('--last 1000')).filter(({ name }) => name.startsWith('busy-'));
  const hasArray = tasks.some(({ array }) => array !== undefined);
  return [...tasks, ...(hasArray ? await list('--array busy-array') : [])];
}
