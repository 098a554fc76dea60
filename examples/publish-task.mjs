/**
 * Publishes a task request on NATS, waits for the task, and prints its output. It uses only the
 * `nats` package, and the variables of the `nats` command: NATS_URL, NATS_USER and NATS_PASSWORD.
 * Exits with 0 if the task has finished, and with 1 otherwise.
 */
import { connect } from 'nats';

const [body, ...rest] = process.argv.slice(2);
if (body === undefined || rest.length > 0)
  fail(`usage: node examples/publish-task.mjs '{"name":"hello","command":"echo hi"}'`);

const { NATS_URL: servers = '127.0.0.1:4222', NATS_USER: user, NATS_PASSWORD: pass } = process.env;
const nats = await connect({ servers, user, pass }).catch(({ message }) =>
  fail(
    `cannot connect to ${servers}: ${message}. Check NATS_URL, NATS_USER and NATS_PASSWORD; "mesozoo up" prints a line that sets them.`,
  ),
);

const { taskId, state } = await request('mz.task.submit', body);
console.log(taskId, state);

let waited;
do waited = await request('mz.task.wait', JSON.stringify({ taskIds: [taskId] }));
while (!waited.ended);
const [task] = waited.tasks;
console.log(taskId, task.state);

const { data = '' } = await request('mz.task.output', JSON.stringify({ taskId }));
process.stdout.write(data);
await nats.close();
process.exitCode = task.state === 'TASK_FINISHED' ? 0 : 1;

async function request(subject, json) {
  // mz.task.wait replies after 30 seconds at the latest.
  const message = await nats
    .request(subject, json, { timeout: 60_000 })
    .catch((error) => fail(`no master has answered ${subject}: ${error.message}`));
  const reply = message.json();
  if (reply.error !== undefined) fail(`${reply.error.code}: ${reply.error.message}`);
  return reply;
}

function fail(message) {
  console.error(message);
  process.exit(1);
}
