import { DAY_MS } from '#protocol/core/units.ts';
import type { CallReply, CallRequest, ExactRequest } from '#protocol/nats/calls.ts';
import type { Connection, RequestOptions } from './client-connection.ts';

/** The field of each reply that has the items. */
const itemFields = {
  'cluster.agents': 'agents',
  'cron.list': 'schedules',
  'role.list': 'roles',
  'role.shares': 'shares',
  'task.functions': 'functions',
  'task.list': 'tasks',
  'task.stats': 'tasks',
  'task.usage': 'usage',
  'user.audit': 'entries',
  'user.list': 'users',
  'volume.list': 'volumes',
  'workflow.list': 'runs',
  'znode.children': 'children',
} as const;

type ListName = keyof typeof itemFields;
type Item<Name extends ListName> =
  CallReply<Name> extends Record<(typeof itemFields)[Name], readonly (infer One)[]> ? One : never;

/** The fields that ask for the page after an item. */
const cursors: { [Name in ListName]: (last: Item<Name>) => Partial<CallRequest<Name>> } = {
  'cluster.agents': ({ agentId }) => ({ after: agentId }),
  'cron.list': ({ id }) => ({ after: id }),
  'role.list': ({ role }) => ({ after: role }),
  'role.shares': ({ role, user }) => ({ after: { role, user } }),
  'task.functions': ({ name, owner }) => ({ after: `${name}@${owner}` }),
  'task.list': ({ taskId }) => ({ after: taskId }),
  'task.stats': ({ attemptId }) => ({ after: attemptId }),
  'task.usage': ({ dayMs }) => ({ sinceMs: dayMs + DAY_MS }),
  'user.audit': ({ id }) => ({ before: id }),
  'user.list': ({ name }) => ({ after: name }),
  'volume.list': ({ id }) => ({ after: id }),
  'workflow.list': ({ number }) => ({ before: number }),
  'znode.children': (name) => ({ after: name }),
};

/** Requests each page when the caller has taken the previous one. */
export async function* pages<Name extends ListName, Field extends PropertyKey = never>(
  { call }: Pick<Connection, 'call'>,
  name: Name,
  request: ExactRequest<Name, Field>,
  options?: RequestOptions,
): AsyncGenerator<CallReply<Name>> {
  for (let cursor = {}; ;) {
    const page = await call<Name>(name, { ...request, ...cursor }, options);
    const last = getItems(name, page).at(-1);
    yield page;
    if (!page.more || last === undefined) return;
    cursor = cursors[name](last);
  }
}

/** Returns the last page, with the items of all pages. */
export async function readAllPages<Name extends ListName, Field extends PropertyKey = never>(
  connection: Connection,
  name: Name,
  request: ExactRequest<Name, Field>,
  options?: RequestOptions,
): Promise<CallReply<Name>> {
  const all: CallReply<Name>[] = [];
  for await (const page of pages<Name>(connection, name, request, options)) all.push(page);
  return { ...all.at(-1)!, [itemFields[name]]: all.flatMap((page) => getItems(name, page)) };
}

function getItems<Name extends ListName>(name: Name, page: CallReply<Name>): readonly Item<Name>[] {
  return Reflect.get(page, itemFields[name]) as Item<Name>[];
}
