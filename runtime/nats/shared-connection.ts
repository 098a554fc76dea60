/**
 * Runs a client over a connection that an application has opened with its own copy of nats.js. We
 * add and remove subscriptions, and never close, reconnect or reconfigure it.
 */
import { hostname } from 'node:os';
import type { NatsConnection, Status, Subscription } from 'nats';
import type { Logger, Transport } from '#actors/ports/actor.ts';
import { getLoginOwner, isVouched, type Login } from '#protocol/auth/logins.ts';
import { getInboxPrefix, LOCAL_USER, USER_NAME } from '#protocol/auth/owners.ts';
import { MesozooError } from '#protocol/core/errors.ts';
import { NatsTransport } from './transport.ts';

const METHODS = [
  'publish',
  'subscribe',
  'status',
  'closed',
  'isClosed',
  'isDraining',
  'getServer',
] as const;
/** What the application has decided by connecting. */
const CONFLICTING_OPTIONS = [
  'nats',
  'context',
  'config',
  'user',
  'password',
  'token',
  'nkey',
  'creds',
  'tls',
];

/** A `NatsConnection` of the package `nats`, whose types the library does not depend on. */
export type ExistingConnection = Record<(typeof METHODS)[number], (...args: never[]) => unknown>;

export interface SharingOptions {
  /** Used in place of an address and a login. It stays open when the client is closed. */
  readonly connection?: ExistingConnection | undefined;
  /**
   * With `connection`: the user of mesozoo as whom it has logged in. By default that follows from
   * its options `user` and `pass`, and is otherwise `local`.
   */
  readonly owner?: string | undefined;
}

/** nats.js has these members, but does not declare them. */
type UndeclaredOptions = { options?: { user?: string; pass?: string; inboxPrefix?: string } };
type StatusIterator = AsyncIterable<Status> & { stop?(): void };

/**
 * Returns undefined without `options.connection`. Calls `onClosed` if the application closes the
 * connection first. Throws BAD_ARGUMENT.
 */
export function shareConnection(
  options: SharingOptions,
  log: Logger,
  onClosed: (error: MesozooError) => void,
): { transport: Transport; login: Login | undefined; close(): Promise<void> } | undefined {
  const problem = findProblem(options);
  if (problem !== undefined) throw new MesozooError('BAD_ARGUMENT', problem);
  if (options.connection === undefined) return undefined;
  const connection = options.connection as NatsConnection & UndeclaredOptions;
  const { user, pass, inboxPrefix } = connection.options ?? {};
  const login = user && pass ? { user, password: pass } : undefined;
  const owner = options.owner ?? getLoginOwner(login);
  const view = createView(connection);
  const transport = new NatsTransport(view as NatsConnection, {
    url: connection.getServer(),
    role: 'client',
    name: 'mesozoo-client',
    isShared: true,
    owner,
    // Any other user may subscribe only under the prefix that mesozoo has given it.
    inboxPrefix: owner === LOCAL_USER ? inboxPrefix : getInboxPrefix(owner, isVouched(login)),
    origin: hostname(),
    log,
    onClosed,
  });
  const close = () => {
    transport.expectClose();
    return view.close();
  };
  return { transport, login, close };
}

function findProblem({ connection, owner, ...others }: SharingOptions): string | undefined {
  if (connection === undefined)
    return owner === undefined
      ? undefined
      : '"owner" needs "connection"; otherwise log in as that user';
  if (METHODS.some((name) => typeof connection?.[name] !== 'function'))
    return '"connection" is not a NATS connection; pass the result of "await nats.connect()"';
  if (connection.isClosed() || connection.isDraining())
    return '"connection" is closed; pass an open one';
  if (owner !== undefined && !USER_NAME.test(owner)) return '"owner" is not a valid user name';
  const conflict = CONFLICTING_OPTIONS.find((name) => Reflect.get(others, name) !== undefined);
  return conflict && `use either "connection" or "${conflict}", not both`;
}

/** Returns what the transport may use of a connection. Its `close` removes only what it has added. */
function createView(
  connection: NatsConnection,
): Pick<NatsConnection, Exclude<(typeof METHODS)[number], 'getServer'> | 'info' | 'close'> {
  const subscriptions = new Set<Subscription>();
  const statuses: StatusIterator = connection.status();
  let markClosed: () => void;
  const closed = new Promise<void>((resolve) => {
    markClosed = resolve;
  });
  return {
    get info() {
      return connection.info;
    },
    publish: (...args) => connection.publish(...args),
    subscribe: (...args) => {
      const subscription = connection.subscribe(...args);
      subscriptions.add(subscription);
      void subscription.closed.then(() => subscriptions.delete(subscription));
      return subscription;
    },
    status: () => statuses,
    closed: () => Promise.race([closed, connection.closed()]),
    isClosed: () => connection.isClosed(),
    isDraining: () => connection.isDraining(),
    close: async () => {
      for (const subscription of subscriptions) subscription.unsubscribe();
      statuses.stop?.();
      markClosed();
    },
  };
}
