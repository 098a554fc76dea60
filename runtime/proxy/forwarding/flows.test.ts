import * as fc from 'fast-check';
import { expect, it } from 'vitest';
import { type Flow, FlowSet } from './flows.ts';

const createFlow = (): Flow => ({ getActivity: () => 'busy', close: () => undefined });

it('has the same members as a Set, also after repeated deletions', async () => {
  await fc.assert(
    fc.property(fc.array(fc.nat(7), { minLength: 5 }), (deletions) => {
      const flows = Array.from({ length: 8 }, createFlow);
      const [actual, expected] = [new FlowSet(), new Set(flows)];
      for (const flow of flows) actual.add(flow);
      for (const index of deletions)
        for (const set of [actual, expected]) set.delete(flows[index]!);
      expect(flows.filter((flow) => actual.has(flow))).toEqual([...expected]);
      expect(new Set(actual.list())).toEqual(expected);
      expect(actual.size).toBe(expected.size);
    }),
  );
});
