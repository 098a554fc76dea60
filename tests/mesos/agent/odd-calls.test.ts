/** Calls with odd values and damaged bytes, in any order, while clients leave and commands and tasks end. */
import fc from 'fast-check';
import { expect, test } from 'vitest';
import { encodeMessage, PROTOBUF_TYPE } from '../../../protocol/mesos/codec/codec.ts';
import { enums } from '../../../protocol/mesos/schema/agent.ts';
import type { Answer, Json, Request } from '../answer.ts';
import { attachInput, call, resized, typed } from './calls.ts';
import { DoorWorld, idOf } from './door-world.ts';

const nested = { value: 'n', parent: idOf('plain.1') };
const ids = [nested, nested, nested.parent, idOf('terminal.1'), { value: 'm', parent: nested }];
const types = Object.keys(enums['agent.Call.Type']).filter((type) => !/_PROVIDER_/.test(type));
/** What any of the calls needs: each ignores the rest. */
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
const oddValues = [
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
  form: fc.constantFrom('sound', 'odd', 'odd', 'damaged'),
  place: fc.nat(1000),
  odd: fc.constantFrom<unknown>(...oddValues),
  afterwards: fc.nat(20),
});
type Step = typeof step extends fc.Arbitrary<infer Value> ? Value : never;

function mutated(message: unknown, { form, place, odd }: Step): Json {
  if (form !== 'odd') return message;
  const placesIn = (value: Json): [Json, string][] =>
    typeof value === 'object'
      ? Object.keys(value).flatMap((key) => [[value, key], ...placesIn(value[key])])
      : [];
  const copy = structuredClone(message);
  const places = placesIn(copy);
  const [holder, key] = places[place % places.length]!;
  holder[key] = odd;
  return copy;
}

function requestOf(step: Step): Request {
  const { type, id, form, place } = step;
  if (type === 'ATTACH_CONTAINER_INPUT')
    return attachInput(
      id,
      ...[typed('a'), resized(1, 1), typed('')].map((each) => mutated(each, step)),
    );
  const { path, body } = call(type, { container_id: id, ...payload });
  if (form !== 'damaged') return { path, body: mutated(body, step) };
  const bytes = Buffer.from(encodeMessage('agent.Call', body as Json, PROTOBUF_TYPE));
  bytes[place % (2 * bytes.length)] = place;
  return { path, body: bytes, headers: { 'Content-Type': PROTOBUF_TYPE, Accept: PROTOBUF_TYPE } };
}

test('the agent lives on, answers each call once, and runs nothing as another account', () => {
  let commands = 0;
  const property = fc.property(fc.array(step, { minLength: 40, maxLength: 40 }), (steps) => {
    const world = new DoorWorld();
    const { processes } = world;
    const answers: Answer[] = [];
    for (const each of steps) {
      answers.push(world.ask(requestOf(each)));
      if (each.afterwards < 4) answers.pop()!.leave();
      if (each.afterwards === 4) processes.execs.at(-1)?.exit({ failure: 'no room' });
      if (each.afterwards === 5) processes.end('terminal.1', { kind: 'vanished' });
      world.run(each.afterwards);
    }
    for (const inside of processes.execs) {
      expect(inside.spec.user).toBe('anna');
      inside.exit({ exitCode: 0 });
    }
    for (const sandbox of processes.running())
      processes.end(sandbox, { kind: 'exited', exitCode: 0 });
    world.run(2000);
    expect(answers.filter(({ isEnded }) => !isEnded)).toEqual([]);
    commands += processes.execs.length;
  });
  fc.assert(property, { seed: 18, numRuns: 100 });
  expect(commands).toBeGreaterThan(50);
}, 120_000);
