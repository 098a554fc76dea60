/** Tests that the player detects differences: each case alters a recording in one place. */
import { readFileSync } from 'node:fs';
import { expect, test } from 'vitest';
import { Comparison } from './compare.ts';
import { getRecordingPath } from './play.ts';
import { Player } from './player.ts';
import { readSteps } from './recording.ts';
import { startVirtualTarget } from './target.ts';

test.each([
  ['202 Accepted', '200 OK', 'status: Mesos 200, ours 202'],
  ['"Transfer-Encoding": "chunked", ', '', 'headers.transfer-encoding: surplus'],
  ['"body": ""', '"body": "done"', 'body: Mesos "done", ours ""'],
  ['"value": 1.9', '"value": 1.8', 'resources[cpus].scalar.value: Mesos 1.8, ours 1.9'],
  ['"protocol": "IPv4", ', '', 'protocol: surplus "IPv4"'],
  ['"TASK_KILLED"', '"TASK_FAILED"', 'UPDATE(sleeper)[3].update.status.state'],
  ['"type": "HEARTBEAT"', '"type": "FAILURE"', 'FAILURE[0]: missing'],
  ['0.0, "event": {"type": "HEARTBEAT"', '8, "event": {"type": "HEARTBEAT"', 'missing after 8 s'],
  [/.*Latest task state.*/, '', 'UPDATE(sleeper)[4]: surplus'],
  ['<uuid-5>', '<uuid-4>', 'container_id.value: Mesos "<uuid-4>"'],
])('detects %s changed to %j', async (recorded, changed, line) => {
  const steps = readSteps(
    readFileSync(getRecordingPath('kill-task'), 'utf8').replace(recorded, changed),
  );
  const lines = await new Player(await startVirtualTarget(), steps, false).play();
  expect(lines.join('\n')).toContain(line);
});

test.each([
  [{ roles: ['a', 'b'] }, { roles: ['b', 'a'] }, 0],
  [{ statuses: ['a', 'b'] }, { statuses: ['b', 'a'] }, 2],
  [['a', '<2 more>'], ['a', 'b', 'c', 'd'], 1],
  [{ a: '<uuid>', b: '<uuid-2>' }, { a: 'x', b: 'x' }, 1],
  [{ port: '<number: port>' }, { port: '5050' }, 1],
  [{ executor_pid: 1 }, { executor_pid: 2 }, 0],
  [{ tasks: [] }, {}, 1],
])('%j and %j differ in %i places', (recorded, ours, count) => {
  expect(new Comparison().compare('body', recorded, ours)).toHaveLength(count);
});
