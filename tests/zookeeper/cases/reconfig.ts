/** reconfig cases: invalid requests, the order of the checks, and reading the configuration. */
import type { CaseGroup, ConformanceCase } from '../conformance-case.ts';
import { auth, getData, type Request, reconfig, setData } from '../wire/requests.ts';

const config = '/zookeeper/config';
/** Nothing listens at this address. An observer can be added anyway. */
const observer = 'server.9=127.0.0.1:1:2:observer;127.0.0.1:3';
const asSuper = auth('digest', 'super:secret');

const sequentialCase = (name: string, ...requests: readonly Request[]): ConformanceCase => ({
  name: `reconfig: ${name}`,
  async run({ a }) {
    for (const request of requests) await a.request(request);
  },
});
const superUserCase = (name: string, ...requests: readonly Request[]): ConformanceCase =>
  sequentialCase(name, asSuper, ...requests);

const cases: readonly ConformanceCase[] = [
  sequentialCase('any client may read the configuration', getData(config)),
  sequentialCase('only super may change it', reconfig({ joining: observer }), setData(config, 'x')),
  superUserCase('an empty request', reconfig({})),
  superUserCase('empty strings', reconfig({ joining: '', leaving: '', members: '' })),
  superUserCase(
    'both incremental and full lists',
    reconfig({ joining: observer, members: observer }),
  ),
  superUserCase('a blank member list', reconfig({ members: '  ' })),
  superUserCase('only observers', reconfig({ members: observer })),
  ...['server.9', 'server.9=', 'server.9=127.0.0.1:1:2', 'server.9=127.0.0.1:1;3', '9', '='].map(
    (line) => superUserCase(`joining "${line}"`, reconfig({ joining: line })),
  ),
  ...['server.9=127.0.0.1:x:2:participant;3', 'server.9=127.0.0.1:1:2:king;3'].map((line) =>
    superUserCase(`joining "${line}"`, reconfig({ joining: line })),
  ),
  superUserCase(
    'joining with a non-numeric id',
    reconfig({ joining: 'server.x=127.0.0.1:1:2:observer;3' }),
  ),
  superUserCase('leaving with a non-numeric id', reconfig({ leaving: 'x' })),
  superUserCase('leaving with an unknown id', reconfig({ leaving: '8' })),
  superUserCase('removing all members', reconfig({ leaving: '1' })),
  superUserCase(
    'adding a participant that is not running',
    reconfig({ joining: 'server.9=127.0.0.1:1:2:participant;127.0.0.1:3' }),
  ),
  superUserCase(
    'joining with a duplicate address',
    reconfig({ joining: `${observer},server.8=127.0.0.1:4:5:observer;127.0.0.1:3` }),
    reconfig({ leaving: '8,9' }),
  ),
  superUserCase('a wrong config version', reconfig({ joining: observer, fromConfig: 7n })),
  sequentialCase(
    'the version is checked before the permission',
    reconfig({ joining: observer, fromConfig: 7n }),
  ),
  sequentialCase('the syntax is checked before the permission', reconfig({ joining: 'server.9' })),
  sequentialCase(
    'the quorum is checked before the permission',
    reconfig({ joining: 'server.9=127.0.0.1:1:2:participant;127.0.0.1:3' }),
  ),
  sequentialCase('the permission is checked last', reconfig({ joining: observer })),
  {
    name: 'reconfig: an observer joins and leaves, and watches fire',
    async run({ a, b }) {
      await b.request(getData(config, true));
      await a.request(asSuper);
      await a.request(reconfig({ joining: observer }));
      await b.waitForEvents();
      await b.request(getData(config, true));
      await a.request(reconfig({ leaving: '9' }));
      await b.waitForEvents();
      await b.request(getData(config));
    },
  },
];

export const reconfigCases: CaseGroup = { group: 'reconfig', server: 'ensemble', cases };
