import { expect, it } from 'vitest';
import type { AgentMessages, MasterMessages } from '#protocol/agents/messages.ts';
import type { Epoch } from '#protocol/core/ids.ts';
import { type Catalog, EMPTY_REPORT, type ProxyStatus } from '../../ports/service-proxy.ts';
import { CatalogReplica } from './catalog-replica.ts';

function createReplica() {
  const [applied, confirmed]: [Catalog[], number[]] = [[], []];
  let leaderEpoch = 0;
  let onStatus: (status: ProxyStatus) => void;
  const replica = new CatalogReplica(
    {
      sendToMaster(build) {
        confirmed.push((build(leaderEpoch as Epoch) as AgentMessages['catalogApplied']).revision);
        return true;
      },
    },
    {
      watch(handler) {
        onStatus = handler;
      },
      apply: (catalog) => applied.push(catalog),
      requestStatus: () => undefined,
    },
  );
  return {
    confirmed,
    listApplied: () => applied.map(({ entries }) => entries.map(({ name }) => name).join('')),
    route: (epoch: number, revision: number) => onStatus({ epoch, revision, report: EMPTY_REPORT }),
    /** Each letter is a service. */
    receive(epoch: number, since: number, revision: number, all: string, changedNames: string) {
      leaderEpoch = epoch;
      const changed = Array.from(changedNames, (name) => ({ name }));
      const message: object = { epoch, since, revision, names: [...all], changed };
      replica.receive(message as MasterMessages['catalog']);
    },
  };
}

it('ignores duplicates, late messages and messages after a gap', () => {
  const { receive, listApplied } = createReplica();
  receive(1, 0, 2, 'ab', 'ab');
  receive(1, 0, 2, 'ab', 'ab');
  receive(1, 0, 1, 'a', 'a');
  receive(1, 3, 4, 'abcd', 'd');
  receive(1, 1, 3, 'abc', 'bc');
  expect(listApplied()).toEqual(['ab', 'abc']);
});

it('keeps the entries of an earlier epoch that the new leader names', () => {
  const { receive, listApplied } = createReplica();
  receive(1, 0, 9, 'abc', 'abc');
  receive(2, 1, 2, 'a', 'a');
  receive(2, 0, 1, 'ab', 'a');
  expect(listApplied()).toEqual(['abc', 'ab']);
});

it('confirms only what both the proxy and the replica have of this epoch', () => {
  const { receive, route, confirmed } = createReplica();
  receive(2, 0, 3, 'a', 'a');
  route(1, 9);
  route(2, 2);
  route(2, 5);
  expect(confirmed).toEqual([0, 2, 3]);
});
