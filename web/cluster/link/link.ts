/**
 * The one connection of the page: a WebSocket to a master, which relays requests to NATS. When it breaks or falls silent
 * the masters are tried in turn, and the page stays where it is.
 */
import { batch, computed, signal } from '@preact/signals';
import { backoffMs } from '../../live/backoff.ts';
import {
  closeCodes,
  type LinkAnswer,
  type LinkRequest,
  linkPath,
  type Session,
  sessionRequest,
  type Way,
} from '../../model/link-wire.ts';
import { authorization } from './credentials.ts';
import { asRefusal, Refusal } from './refusal.ts';

export type LinkState =
  | { readonly is: 'connecting' | 'live' }
  /** Times of the browser's clock. */
  | { readonly is: 'lost'; readonly sinceMs: number; readonly retryAtMs: number }
  /** The door wants to know who this is, or does not know him. */
  | { readonly is: 'stranger' };

export const linkState = signal<LinkState>({ is: 'connecting' });
export const isLive = computed(() => linkState.value.is === 'live');
/** As last heard. It changes when something else than the time does. */
export const session = signal<Omit<Session, 'nowMs'> | undefined>(undefined);
/** Counts the connections. */
export const linkEpoch = signal(0);

const HOSTS_MAX = 32;
const TIMEOUT_MS = 10_000;
const PULSE_MS = 2_000;
/** A master that has not said a word for so long stands still, or its machine is gone. */
const SILENCE_MS = 5_000;

let socket: WebSocket | undefined;
let host = location.host;
/** Of all masters that it has heard of: the one that comes back first may be one that had gone before. */
const known = new Set([host]);
/** In a row. */
let failures = 0;
/** Of the next try, or until silence is taken for a break. */
let timer: ReturnType<typeof setTimeout> | undefined;
let pulse: ReturnType<typeof setTimeout> | undefined;
let heardAtMs = Date.now();
let clockOffsetMs = 0;
let count = 0;
const waiting = new Map<number, (reply: LinkAnswer['reply']) => void>();

/** By the cluster's clock, which all times that it tells are of. */
export const clusterNowMs = () => Date.now() + clockOffsetMs;

/** `name`: a subject without cluster and owner, of those in server/relayed.ts. Rejects with a Refusal. */
export function ask<Reply>(
  name: string,
  body: object = {},
  { timeoutMs = TIMEOUT_MS } = {},
): Promise<Reply> {
  if (!isLive.peek())
    return Promise.reject(
      new Refusal({ code: 'UNAVAILABLE', message: 'no master is reached', definite: true }),
    );
  const request: LinkRequest = { id: ++count, ask: name, body, timeoutMs };
  socket!.send(JSON.stringify(request));
  return new Promise((resolve, reject) =>
    waiting.set(request.id, (reply) =>
      reply.error === undefined ? resolve(reply as Reply) : reject(new Refusal(reply.error)),
    ),
  );
}

/** To a WebSocket of the master that is connected, or is being tried. */
export function wayTo(path: string): Way {
  const pass = host === location.host ? '' : `?pass=${session.peek()?.pass}`;
  const scheme = location.protocol === 'https:' ? 'wss' : 'ws';
  return { url: `${scheme}://${host}${path}${pass}`, greeting: { authorization: authorization() } };
}

/** `name:port` of the master that is connected. */
export const connectedHost = () => host;

/** Anew, with the credentials of now. */
export function connect(): void {
  hangUp();
  if (isLive.peek()) linkState.value = { is: 'connecting' };
  const { url, greeting } = wayTo(linkPath);
  timer = setTimeout(lose, SILENCE_MS);
  const opening = new WebSocket(url);
  socket = opening;
  opening.onopen = () => opening.send(JSON.stringify(greeting));
  opening.onmessage = ({ data }) => receive(JSON.parse(data));
  opening.onclose = ({ code }) => {
    if (code !== closeCodes.unknownPerson) return lose();
    hangUp();
    linkState.value = { is: 'stranger' };
    // Who was known a moment ago may be so to the next master, or to this one once it has read the users.
    if (session.peek() === undefined) return;
    turnToNext();
    timer = setTimeout(connect, SILENCE_MS);
  };
}

function receive({ id, reply }: LinkAnswer): void {
  clearTimeout(timer);
  heardAtMs = Date.now();
  waiting.get(id)?.(reply);
  waiting.delete(id);
  if (id !== 0) return;
  failures = 0;
  batch(() => {
    take(reply as Session);
    linkState.value = { is: 'live' };
    linkEpoch.value += 1;
  });
}

function take({ nowMs, ...rest }: Session): void {
  // Less than that is the way of the answer.
  if (Math.abs(nowMs - clusterNowMs()) > 2_000) clockOffsetMs = nowMs - Date.now();
  for (const { hosts } of rest.masters) for (const one of hosts) known.add(one);
  if (JSON.stringify(rest) !== JSON.stringify(session.peek())) session.value = rest;
  pulse = setTimeout(feelPulse, PULSE_MS);
}

function feelPulse(): void {
  if (document.hidden) {
    pulse = setTimeout(feelPulse, PULSE_MS);
    return;
  }
  timer = setTimeout(lose, SILENCE_MS);
  ask<Session>(sessionRequest).then(take, (error) => {
    if (!asRefusal(error).isPassing) pulse = setTimeout(feelPulse, PULSE_MS);
  });
}

function lose(): void {
  hangUp();
  const hostCount = turnToNext();
  failures += 1;
  // All are tried at once, one after the other; the pause is between the rounds.
  const waitMs = failures % hostCount === 0 ? backoffMs(failures / hostCount) : 0;
  linkState.value = { is: 'lost', sinceMs: heardAtMs, retryAtMs: Date.now() + waitMs };
  timer = setTimeout(connect, waitMs);
}

/** Says how many there are to try. */
function turnToNext(): number {
  const hosts = [...known].slice(-HOSTS_MAX);
  host = hosts[(hosts.indexOf(host) + 1) % hosts.length]!;
  return hosts.length;
}

function hangUp(): void {
  clearTimeout(timer);
  clearTimeout(pulse);
  if (socket !== undefined) Object.assign(socket, { onmessage: null, onclose: null }).close();
  socket = undefined;
  const message = 'the connection broke before the answer: it may have been carried out';
  for (const answer of waiting.values())
    answer({ error: { code: 'CONNECTION_LOST', message, definite: false } });
  waiting.clear();
}
