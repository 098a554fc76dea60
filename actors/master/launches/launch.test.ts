import { expect, it } from 'vitest';
import type { AttemptId } from '../../../protocol/core/ids.ts';
import { taskInfo } from '../../../protocol/tasks/spec/task-info.ts';
import type { Framework } from '../frameworks/framework.ts';
import { decodeLaunch, killGraceMsOf, launchOf } from './launch.ts';

/** Data of a znode as the first version wrote it, when there were no roles. */
const former = `{"info":{"name":"web","task_id":{"value":"web-1.5f.1"},"agent_id":{"value":"a1"},
"resources":[{"name":"cpus","type":"SCALAR","scalar":{"value":0.5}},
{"name":"ports","type":"RANGES","ranges":{"range":[{"begin":31000,"end":31000}]}}],
"command":{"shell":false,"value":"serve","arguments":["web","$PORT0"],"environment":{"variables":[{"name":"A","value":"b"}]}},
"container":{"rlimit_info":{"rlimits":[{"type":"RLMT_NOFILE","hard":64,"soft":64}]}},
"kill_policy":{"grace_period":{"nanoseconds":2000000000}}},
"agentId":"a1","resources":{"cpus":0.5,"mem":0,"disk":0,"gpus":0,"ports":[[31000,31000]]},"stagedAtMs":1,
"chart":{"value":"running","killRequested":false},"updateNumber":1,"statuses":1,"pending":[]}`;

it('what the first version has launched is read, and can be ordered again', () => {
  const framework = { isBundled: true } as Framework;
  const found = decodeLaunch(framework, 'web-1.5f.1' as AttemptId, Buffer.from(former));
  const launch = launchOf(found, framework);
  expect(launch).toMatchObject({ role: 'default', user: 'local', chart: { value: 'running' } });
  expect(killGraceMsOf(launch)).toBe(2000);
  expect(taskInfo.parse(launch.info)).toEqual(launch.info);
});
