/**
 * A custom executor with no dependencies. A task's `data` is a word. The task runs until a MESSAGE
 * contains its id, and then finishes with the word in upper case.
 * docs/integrations/frameworks.md shows how a framework launches it.
 */
import { randomUUID } from 'node:crypto';
import { type IncomingMessage, request } from 'node:http';
import { setTimeout } from 'node:timers/promises';
import type { ExecutorEvent, ExecutorStatus } from '../protocol/frameworks/executor-api.ts';
import type { TaskInfo } from '../protocol/tasks/spec/task-info.ts';

const { env } = process;
/** The value of MESOS_RECOVERY_TIMEOUT. */
const RECOVERY_MS = 15 * 60_000;
const tasks = new Map<string, TaskInfo>();
const unacknowledged = new Map<string, ExecutorStatus>();

for (
  let connectedAtMs = Date.now();
  Date.now() - connectedAtMs < RECOVERY_MS;
  await setTimeout(200)
) {
  const subscribe = {
    unacknowledged_tasks: [...tasks.values()],
    unacknowledged_updates: Array.from(unacknowledged.values(), (status) => ({ status })),
  };
  const stream = await post({ type: 'SUBSCRIBE', subscribe }).catch(() => undefined);
  if (stream === undefined) continue;
  if (stream.statusCode !== 200) throw new Error(`SUBSCRIBE: ${stream.statusCode}`);
  try {
    for await (const event of readEvents(stream)) await handle(event);
  } catch (error) {
    console.error(`lost the connection to the agent: ${error}`);
  }
  connectedAtMs = Date.now();
}

async function handle(event: ExecutorEvent): Promise<void> {
  if (event.type === 'LAUNCH') {
    const { task } = event.launch;
    console.log(`launched ${task.task_id.value}`);
    tasks.set(task.task_id.value, task);
    await update(task.task_id.value, 'TASK_RUNNING');
  } else if (event.type === 'MESSAGE') {
    const id = atob(event.message.data);
    const task = tasks.get(id);
    if (task !== undefined) await update(id, 'TASK_FINISHED', atob(task.data ?? '').toUpperCase());
    else (await post({ type: 'MESSAGE', message: { data: btoa(`no task ${id}`) } })).resume();
  } else if (event.type === 'KILL') await update(event.kill.task_id.value, 'TASK_KILLED');
  else if (event.type === 'ACKNOWLEDGED') unacknowledged.delete(event.acknowledged.uuid);
  else if (event.type === 'SHUTDOWN') process.exit(0);
}

async function update(id: string, state: ExecutorStatus['state'], result = ''): Promise<void> {
  const uuid = Buffer.from(randomUUID().replaceAll('-', ''), 'hex').toString('base64');
  const status = {
    task_id: { value: id },
    state,
    source: 'SOURCE_EXECUTOR',
    uuid,
    data: btoa(result),
  };
  unacknowledged.set(uuid, status);
  if (state !== 'TASK_RUNNING') tasks.delete(id);
  (await post({ type: 'UPDATE', update: { status } })).resume();
}

function post(call: object): Promise<IncomingMessage> {
  const headers = {
    'content-type': 'application/json',
    authorization: `Bearer ${env.MESOS_EXECUTOR_AUTHENTICATION_TOKEN}`,
  };
  const body = JSON.stringify({
    framework_id: { value: env.MESOS_FRAMEWORK_ID },
    executor_id: { value: env.MESOS_EXECUTOR_ID },
    ...call,
  });
  const url = `http://${env.MESOS_AGENT_ENDPOINT}/api/v1/executor`;
  return new Promise((resolve, reject) => {
    request(url, { method: 'POST', headers }, resolve).on('error', reject).end(body);
  });
}

/** Parses RecordIO: each record is its decimal length, a newline, and that many bytes. */
async function* readEvents(stream: IncomingMessage): AsyncGenerator<ExecutorEvent> {
  let bytes = Buffer.alloc(0);
  for await (const chunk of stream) {
    bytes = Buffer.concat([bytes, chunk]);
    for (let at = bytes.indexOf('\n'); at >= 0; at = bytes.indexOf('\n')) {
      const end = at + 1 + Number(bytes.subarray(0, at));
      if (bytes.length < end) break;
      yield JSON.parse(bytes.subarray(at + 1, end).toString());
      bytes = bytes.subarray(end);
    }
  }
}
