/** reconfig cases: invalid requests, the order of the checks, and reading the configuration. */
import type { Row, RowGroup } from '../row.ts';
import { auth, getData, type Request, reconfig, setData } from '../wire/requests.ts';

const config = '/zookeeper/config';
/** Nothing listens at this address. An observer can be added anyway. */
const watcher = 'server.9=127.0.0.1:1:2:observer;127.0.0.1:3';
const asSuper = auth('digest', 'super:secret');

const row = (name: string, ...requests: readonly Request[]): Row => ({
  name: `reconfig: ${name}`,
  async play({ a }) {
    for (const request of requests) await a.ask(request);
  },
});
const bySuper = (name: string, ...requests: readonly Request[]): Row =>
  row(name, asSuper, ...requests);

const rows: readonly Row[] = [
  row('any client may read the configuration', getData(config)),
  row('only super may change it', reconfig({ joining: watcher }), setData(config, 'x')),
  bySuper('an empty request', reconfig({})),
  bySuper('empty strings', reconfig({ joining: '', leaving: '', members: '' })),
  bySuper('both incremental and full lists', reconfig({ joining: watcher, members: watcher })),
  bySuper('a blank member list', reconfig({ members: '  ' })),
  bySuper('only observers', reconfig({ members: watcher })),
  ...['server.9', 'server.9=', 'server.9=127.0.0.1:1:2', 'server.9=127.0.0.1:1;3', '9', '='].map(
    (line) => bySuper(`joining "${line}"`, reconfig({ joining: line })),
  ),
  ...['server.9=127.0.0.1:x:2:participant;3', 'server.9=127.0.0.1:1:2:king;3'].map((line) =>
    bySuper(`joining "${line}"`, reconfig({ joining: line })),
  ),
  bySuper(
    'joining with a non-numeric id',
    reconfig({ joining: 'server.x=127.0.0.1:1:2:observer;3' }),
  ),
  bySuper('leaving with a non-numeric id', reconfig({ leaving: 'x' })),
  bySuper('leaving with an unknown id', reconfig({ leaving: '8' })),
  bySuper('removing all members', reconfig({ leaving: '1' })),
  bySuper(
    'adding a participant that is not running',
    reconfig({ joining: 'server.9=127.0.0.1:1:2:participant;127.0.0.1:3' }),
  ),
  bySuper(
    'joining with a duplicate address',
    reconfig({ joining: `${watcher},server.8=127.0.0.1:4:5:observer;127.0.0.1:3` }),
    reconfig({ leaving: '8,9' }),
  ),
  bySuper('a wrong config version', reconfig({ joining: watcher, fromConfig: 7n })),
  row(
    'the version is checked before the permission',
    reconfig({ joining: watcher, fromConfig: 7n }),
  ),
  row('the syntax is checked before the permission', reconfig({ joining: 'server.9' })),
  row(
    'the quorum is checked before the permission',
    reconfig({ joining: 'server.9=127.0.0.1:1:2:participant;127.0.0.1:3' }),
  ),
  row('the permission is checked last', reconfig({ joining: watcher })),
  {
    name: 'reconfig: an observer joins and leaves, and watches fire',
    async play({ a, b }) {
      await b.ask(getData(config, true));
      await a.ask(asSuper);
      await a.ask(reconfig({ joining: watcher }));
      await b.hears();
      await b.ask(getData(config, true));
      await a.ask(reconfig({ leaving: '9' }));
      await b.hears();
      await b.ask(getData(config));
    },
  },
];

export const reconfigRows: RowGroup = { group: 'reconfig', server: 'ensemble', rows };
