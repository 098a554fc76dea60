/**
 * Fuzzes the agent API with unusual values and corrupt bytes, while clients disconnect and commands
 * and tasks exit.
 */
import * as fc from 'fast-check';
import { expect, test } from 'vitest';
import { encodeMessage, PROTOBUF_TYPE } from '#protocol/mesos/codec/codec.ts';
import { enums } from '#protocol/mesos/schema/agent.ts';
import type { Json, Request, TestResponse } from '../http-response.ts';
import { AgentApiWorld, toContainerId } from './api-world.ts';
import { attachInput, call, resizeCall, stdinCall } from './calls.ts';

const nested = { value: 'n', parent: toContainerId('plain.1') };
const ids = [
  nested,
  nested,
  nested.parent,
  toContainerId('terminal.1'),
  { value: 'm', parent: nested },
];
const types = Object.keys(enums['agent.Call.Type']).filter((type) => !/_PROVIDER_/.test(type));
/** The fields of all call types together. Each call ignores those that it does not need. */
const payload = {
  command: {
    value: 'sh',
    shell: false,
    arguments: ['sh'],
    environment: { variables: [{ name: 'A', value: 'b' }] },
  },
  container: { type: 'MESOS', tty_info: { window_size: { rows: 1, columns: 1 } } },
  signal: 15,
  path: '/a',
  offset: 0,
  level: 1,
  duration: { nanoseconds: 1 },
  show_nested: true,
};
const edgeValues = [
  undefined,
  null,
  '',
  '\0',
  '..',
  '__proto__',
  'UNKNOWN',
  'CONTROL',
  '\ud800',
  'x'.repeat(300),
  -1,
  0,
  0.5,
  2 ** 32,
  1e300,
  true,
  [],
  {},
];

const step = fc.record({
  type: fc.oneof(
    fc.constantFrom(...types),
    fc.constantFrom(...types.filter((type) => /LAUNCH|ATTACH/.test(type))),
  ),
  id: fc.constantFrom(...ids),
  form: fc.constantFrom('valid', 'odd', 'odd', 'damaged'),
  place: fc.nat(1000),
  odd: fc.constantFrom<unknown>(...edgeValues),
  afterwards: fc.nat(20),
});
type Step = typeof step extends fc.Arbitrary<infer Value> ? Value : never;

function mutate(message: unknown, { form, place, odd }: Step): Json {
  if (form !== 'odd') return message;
  const listFields = (value: Json): [Json, string][] =>
    typeof value === 'object'
      ? Object.keys(value).flatMap((key) => [[value, key], ...listFields(value[key])])
      : [];
  const copy = structuredClone(message);
  const fields = listFields(copy);
  const [parent, key] = fields[place % fields.length]!;
  parent[key] = odd;
  return copy;
}

function buildRequest(step: Step): Request {
  const { type, id, form, place } = step;
  if (type === 'ATTACH_CONTAINER_INPUT')
    return attachInput(
      id,
      ...[stdinCall('a'), resizeCall(1, 1), stdinCall('')].map((each) => mutate(each, step)),
    );
  const { path, body } = call(type, { container_id: id, ...payload });
  if (form !== 'damaged') return { path, body: mutate(body, step) };
  const bytes = Buffer.from(encodeMessage('agent.Call', body as Json, PROTOBUF_TYPE));
  bytes[place % (2 * bytes.length)] = place;
  return { path, body: bytes, headers: { 'Content-Type': PROTOBUF_TYPE, Accept: PROTOBUF_TYPE } };
}

test('the agent survives, responds once to each call, and runs nothing under another account', async () => {
  let commands = 0;
  const property = fc.property(fc.array(step, { minLength: 40, maxLength: 40 }), (steps) => {
    const world = new AgentApiWorld();
    const { processes } = world;
    const responses: TestResponse[] = [];
    for (const each of steps) {
      responses.push(world.request(buildRequest(each)));
      if (each.afterwards < 4) responses.pop()!.disconnect();
      if (each.afterwards === 4) processes.execs.at(-1)?.exit({ failure: 'no room' });
      if (each.afterwards === 5) processes.end('terminal.1', { kind: 'vanished' });
      world.run(each.afterwards);
    }
    for (const exec of processes.execs) {
      expect(exec.spec.user).toBe('anna');
      exec.exit({ exitCode: 0 });
    }
    for (const sandbox of processes.running())
      processes.end(sandbox, { kind: 'exited', exitCode: 0 });
    world.run(2000);
    expect(responses.filter(({ isEnded }) => !isEnded)).toEqual([]);
    commands += processes.execs.length;
  });
  await fc.assert(property, { seed: 18, numRuns: 100 });
  expect(commands).toBeGreaterThan(50);
});
