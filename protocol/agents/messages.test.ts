/** Tests the validation of messages between masters and agents. */
import { expect, test } from 'vitest';
import { pack, unpack } from '../core/codec.ts';
import { readAgentMessage, readMasterMessage } from './messages.ts';

const common = { agentId: 'a1', epoch: 7 };
const update = {
  attemptId: 't-0123456789.m1x2y3z41.1',
  number: 1,
  state: 'TASK_FAILED',
  atMs: 1_700_000_000_000.5,
  reason: 'REASON_COMMAND_EXITED',
  message: undefined,
  exitCode: 1,
  signal: undefined,
};
const total = { cpus: 0.5, mem: 10, disk: 0, gpus: 0, ports: [[31000, 31009]], licence: 3 };
const info = { hostname: 'h', version: '1', attributes: { rack: 'r' }, total, protocolVersion: 2 };
const report = {
  attemptId: update.attemptId,
  state: 'TASK_STAGING',
  resources: total,
  unacknowledged: [update],
};
const register = { ...common, type: 'register', info, attempts: [report] };
const output = { agentId: 'a1', type: 'outputRead', requestId: '1', found: true };

test.each<[object]>([
  [register],
  [{ ...common, type: 'epochAccepted' }],
  [{ ...common, type: 'pong' }],
  [{ ...common, type: 'status', update }],
  [{ ...common, type: 'status', update: { ...update, attemptId: 'old.1' } }],
  [{ ...common, type: 'usage', cpus: 1.5, memMiB: 3, attempts: [] }],
  [{ ...common, type: 'refused', messageType: 'kill' }],
  [{ ...common, type: 'draining' }],
  [{ ...common, type: 'leaving' }],
  [{ ...output, data: new Uint8Array(3), offset: 0, size: 3 }],
  [{ ...common, type: 'following', requestId: '1', found: true, stdoutOffset: 0, stderrOffset: 0 }],
  [{ ...common, type: 'pong', later: 'versions may say more' }],
])('%j is accepted from an agent', (message) => {
  const bytes = pack(message);
  expect(readAgentMessage(bytes)).toEqual(unpack(bytes));
});

const status = (more: object) => ({ ...common, type: 'status', update: { ...update, ...more } });
const registers = (more: object) => ({ ...register, info: { ...info, ...more } });
const reports = (more: object) => ({ ...register, attempts: [report, { ...report, ...more }] });
const ports = (...ranges: unknown[]) => registers({ total: { ...total, ports: ranges } });
test.each<[unknown, string]>([
  [null, 'unknown message type'],
  [[], 'unknown message type'],
  [{ ...common, type: 'sing' }, 'unknown message type'],
  [{ ...common, type: 'toString' }, 'unknown message type'],
  [{ ...common, type: 'pong', agentId: 'a.>' }, 'pong: agentId'],
  [{ ...common, type: 'pong', epoch: 'x' }, 'pong: epoch'],
  [{ ...common, type: 'status' }, 'status: update'],
  [status({ attemptId: '../../x' }), 'status: update.attemptId'],
  [status({ number: 0 }), 'status: update.number'],
  [status({ number: 1.5 }), 'status: update.number'],
  [status({ state: 'TASK_STAGING' }), 'status: update.state'],
  [status({ atMs: Number.NaN }), 'status: update.atMs'],
  [status({ atMs: 1e300 }), 'status: update.atMs'],
  [status({ reason: 'REASON_WHATEVER' }), 'status: update.reason'],
  [status({ message: 'x'.repeat(70_000) }), 'status: update.message'],
  [status({ exitCode: '0' }), 'status: update.exitCode'],
  [status({ signal: {} }), 'status: update.signal'],
  [{ ...common, type: 'usage', cpus: -1, memMiB: 0, attempts: [] }, 'usage: cpus'],
  [{ ...output, data: 'text', offset: 0, size: 3 }, 'outputRead: data'],
  [{ ...register, info: undefined }, 'register: info'],
  [registers({ attributes: { rack: 1 } }), 'register: info.attributes'],
  [registers({ hostname: null }), 'register: info.hostname'],
  [registers({ total: { ...total, cpus: 'many' } }), 'register: info.total'],
  [registers({ total: { ...total, mem: -1 } }), 'register: info.total'],
  [registers({ total: { ...total, licence: 'all' } }), 'register: info.total'],
  [registers({ total: { ...total, constructor: 1 } }), 'register: info.total'],
  [ports([5, 4]), 'register: info.total'],
  [ports([1, 9], [9, 12]), 'register: info.total'],
  [ports([1, 70_000]), 'register: info.total'],
  [{ ...register, attempts: {} }, 'register: attempts'],
  [reports({ state: 'TASK_QUEUED' }), 'register: attempts.1.state'],
  [reports({ resources: undefined }), 'register: attempts.1.resources'],
  [reports({ unacknowledged: undefined }), 'register: attempts.1.unacknowledged'],
  [reports({ unacknowledged: [{ ...update, attemptId: 'b.1' }] }), 'register: attempts.1'],
])('%j is rejected from an agent: %s', (message, error) => {
  expect(() => readAgentMessage(pack(message))).toThrow(new RegExp(`${error}$`));
});

const fromMaster = { masterId: 'm1', epoch: 7, attemptId: 'a.5f.1' };
test.each<[unknown, string | undefined]>([
  [{ ...fromMaster, type: 'launch', info: { later: true }, executor: 'noop' }, undefined],
  [{ ...fromMaster, type: 'kill', graceMs: 0.5 }, undefined],
  [{ ...fromMaster, type: 'launch', info: 'echo', executor: 'noop' }, 'launch: info'],
  [{ ...fromMaster, type: 'launch', info: {}, executor: 'docker' }, 'launch: executor'],
  [{ ...fromMaster, type: 'kill', graceMs: -1 }, 'kill: graceMs'],
  [{ ...fromMaster, type: 'acknowledge', number: 0 }, 'acknowledge: number'],
  [{ ...fromMaster, type: 'abandon', masterId: 'm.1' }, 'abandon: masterId'],
  // A launch with unknown fields instead of the required ones.
  [{ ...fromMaster, type: 'launch', attempt: {}, attemptId: undefined }, 'launch: attemptId'],
])('%j is a master message, except for %s', (message, error) => {
  const read = () => readMasterMessage(pack(message));
  if (error === undefined) expect(read()).toEqual(message);
  else expect(read).toThrow(new RegExp(`${error}$`));
});

test('bytes that are not a message are rejected', () => {
  for (const bytes of [Uint8Array.of(), Uint8Array.of(0xc1, 1, 2), Buffer.from('{"type":"ping"}')])
    expect(() => readMasterMessage(bytes)).toThrow(
      expect.objectContaining({ code: 'BAD_REQUEST' }),
    );
});
