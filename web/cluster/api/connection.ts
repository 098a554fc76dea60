/**
 * The web UI's single connection: a WebSocket to a master, which relays requests to NATS. When it
 * closes or a heartbeat times out, the client fails over to the other masters in turn, without
 * reloading the page.
 */
import { batch, computed, signal } from '@preact/signals';
import type { CallName, CallReply, ExactRequest } from '../../../protocol/nats/calls.ts';
import { getBackoffMs } from '../../live/backoff.ts';
import {
  closeCodes,
  type RelayReply,
  type RelayRequest,
  relayPath,
  type Session,
  type SocketTarget,
  sessionRequest,
} from '../../model/relay-protocol.ts';
import { ApiError, asApiError } from './api-error.ts';
import { getAuthorization } from './credentials.ts';

export type ConnectionState =
  | { readonly state: 'connecting' | 'live' }
  /** Times are by the browser's clock. */
  | { readonly state: 'lost'; readonly sinceMs: number; readonly retryAtMs: number }
  /** The master requires credentials, or has rejected them. */
  | { readonly state: 'unauthenticated' };

export const connectionState = signal<ConnectionState>({ state: 'connecting' });
export const isLive = computed(() => connectionState.value.state === 'live');
/** The latest session reply, without its timestamp so that the signal changes rarely. */
export const session = signal<Omit<Session, 'nowMs'> | undefined>(undefined);
/** Incremented on each new connection. */
export const connectionEpoch = signal(0);

const HOSTS_MAX = 32;
const TIMEOUT_MS = 10_000;
const HEARTBEAT_INTERVAL_MS = 2_000;
/** A master that sends nothing for this long is considered stalled or down. */
const HEARTBEAT_TIMEOUT_MS = 5_000;

let socket: WebSocket | undefined;
let host = location.host;
/**
 * Addresses of all masters ever seen: the first to come back may be one that had dropped off the
 * list.
 */
const knownHosts = new Set([host]);
const tlsHosts = new Set<string>();
/** Consecutive connection failures. */
let failures = 0;
/** Either the reconnect delay or the heartbeat timeout. */
let timer: ReturnType<typeof setTimeout> | undefined;
let heartbeatTimer: ReturnType<typeof setTimeout> | undefined;
let lastMessageAtMs = Date.now();
let clockOffsetMs = 0;
let lastRequestId = 0;
const pendingRequests = new Map<number, (reply: RelayReply['reply']) => void>();

/** The current time by the cluster's clock, to which all timestamps in replies refer. */
export const clusterNowMs = () => Date.now() + clockOffsetMs;

/**
 * Calls an endpoint that server/relayed-endpoints.ts allows, such as `task.get`. Rejects with an
 * ApiError.
 */
export function sendRequest<Name extends CallName, Field extends PropertyKey = never>(
  name: Name,
  body: ExactRequest<Name, Field>,
  options?: { timeoutMs?: number },
): Promise<CallReply<Name>> {
  return relay(name, body, options);
}

/** Like `sendRequest`, but also for the requests that the connected master answers itself. */
export function relay<Reply>(
  name: string,
  body: object = {},
  { timeoutMs = TIMEOUT_MS } = {},
): Promise<Reply> {
  if (!isLive.peek())
    return Promise.reject(
      new ApiError({ code: 'UNAVAILABLE', message: 'not connected to a master', definite: true }),
    );
  const request: RelayRequest = { id: ++lastRequestId, endpoint: name, body, timeoutMs };
  socket!.send(JSON.stringify(request));
  return new Promise((resolve, reject) =>
    pendingRequests.set(request.id, (reply) =>
      reply.error === undefined ? resolve(reply as Reply) : reject(new ApiError(reply.error)),
    ),
  );
}

/** Returns the URL and handshake for a WebSocket to a master, by default the current one. */
export function getSocketTarget(path: string, to = host): SocketTarget {
  // Another master than the page's own accepts our origin only with the session's `pass`.
  const pass = to === location.host ? '' : `?pass=${session.peek()?.pass}`;
  const scheme = location.protocol === 'https:' || tlsHosts.has(to) ? 'wss' : 'ws';
  return {
    url: `${scheme}://${to}${path}${pass}`,
    handshake: { authorization: getAuthorization() },
  };
}

/** Returns `name:port` of the current master. */
export const getConnectedHost = () => host;

/** Opens a new connection with the current credentials. */
export function connect(): void {
  disconnect();
  if (isLive.peek()) connectionState.value = { state: 'connecting' };
  const { url, handshake } = getSocketTarget(relayPath);
  timer = setTimeout(handleConnectionLoss, HEARTBEAT_TIMEOUT_MS);
  const opening = new WebSocket(url);
  socket = opening;
  opening.onopen = () => opening.send(JSON.stringify(handshake));
  opening.onmessage = ({ data }) => handleReply(JSON.parse(data));
  opening.onclose = ({ code }) => {
    if (code !== closeCodes.unauthenticated) return handleConnectionLoss();
    disconnect();
    connectionState.value = { state: 'unauthenticated' };
    // If we have had a session, the credentials worked before, and this master may just have
    // started and not have loaded the users yet. So we keep trying the masters. Without a session,
    // only the user can help, by logging in.
    if (session.peek() === undefined) return;
    selectNextHost();
    timer = setTimeout(connect, HEARTBEAT_TIMEOUT_MS);
  };
}

function handleReply({ id, reply }: RelayReply): void {
  clearTimeout(timer);
  lastMessageAtMs = Date.now();
  pendingRequests.get(id)?.(reply);
  pendingRequests.delete(id);
  // Id 0 is the session, which the master sends unasked once it has accepted the handshake.
  if (id !== 0) return;
  failures = 0;
  batch(() => {
    updateSession(reply as Session);
    connectionState.value = { state: 'live' };
    connectionEpoch.value += 1;
  });
}

function updateSession({ nowMs, ...rest }: Session): void {
  // A smaller difference is explained by network latency.
  if (Math.abs(nowMs - clusterNowMs()) > 2_000) clockOffsetMs = nowMs - Date.now();
  for (const { hosts, requiresTls } of rest.masters)
    for (const one of hosts) {
      knownHosts.add(one);
      if (requiresTls) tlsHosts.add(one);
    }
  if (JSON.stringify(rest) !== JSON.stringify(session.peek())) session.value = rest;
  heartbeatTimer = setTimeout(sendHeartbeat, HEARTBEAT_INTERVAL_MS);
}

function sendHeartbeat(): void {
  if (document.hidden) {
    heartbeatTimer = setTimeout(sendHeartbeat, HEARTBEAT_INTERVAL_MS);
    return;
  }
  timer = setTimeout(handleConnectionLoss, HEARTBEAT_TIMEOUT_MS);
  relay<Session>(sessionRequest).then(updateSession, (error) => {
    // A transient error means that the connection is gone, and the next one starts its own
    // heartbeats. After a refusal such as TOO_MANY_REQUESTS, this connection still needs them.
    if (!asApiError(error).isTransient)
      heartbeatTimer = setTimeout(sendHeartbeat, HEARTBEAT_INTERVAL_MS);
  });
}

function handleConnectionLoss(): void {
  disconnect();
  const hostCount = selectNextHost();
  failures += 1;
  // Try all masters without delay, and back off only between rounds.
  const waitMs = failures % hostCount === 0 ? getBackoffMs(failures / hostCount) : 0;
  connectionState.value = {
    state: 'lost',
    sinceMs: lastMessageAtMs,
    retryAtMs: Date.now() + waitMs,
  };
  timer = setTimeout(connect, waitMs);
}

/** Selects the next master. Returns the number of candidates. */
function selectNextHost(): number {
  const hosts = [...knownHosts].slice(-HOSTS_MAX);
  host = hosts[(hosts.indexOf(host) + 1) % hosts.length]!;
  return hosts.length;
}

function disconnect(): void {
  clearTimeout(timer);
  clearTimeout(heartbeatTimer);
  if (socket !== undefined) Object.assign(socket, { onmessage: null, onclose: null }).close();
  socket = undefined;
  const message =
    'the connection closed before the reply arrived; the request may have been applied';
  for (const settle of pendingRequests.values())
    settle({ error: { code: 'CONNECTION_LOST', message, definite: false } });
  pendingRequests.clear();
}
