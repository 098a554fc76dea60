import { expect, test } from 'vitest';
import { createAgent, SmallMaster } from './testing/small-master.ts';

test('an offer omits the ports of a stopped instance', () => {
  const master = new SmallMaster('fcfs');
  master.addAgent(createAgent('a'));
  const claim = { placeId: 'db[0]', agentId: 'a', ports: [31000, 31001] };
  master.ledger.stablePorts.declare('db', [claim]);
  master.addOfferConsumer('marathon', 'web');
  const offered = master.allocate(true).map(({ allocation }) => allocation.resources.ports);
  expect(offered).toEqual([[[31002, 31009]]]);
});
