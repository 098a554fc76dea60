/** Keeps the open charts and the displayed moment in the URL. */
import { batch, effect, signal } from '@preact/signals';
import { countUntil, isSilent, type Moment, type Step } from '../model/history.ts';
import type { StateValue } from '../model/inspector-protocol.ts';
import { formatHash, type MomentAddress, parseMoment, parseOpenCharts } from '../model/url-hash.ts';
import { embedder } from './embedder.ts';
import * as store from './store.ts';

/** Browsers limit how often a URL may change, and scrubbing changes the moment in every frame. */
const REPLACE_DELAY_MS = 100;

/** The moment that the URL named, until the user moves on. Its steps may be yet to arrive. */
const requested = signal<{ address: MomentAddress; moment: Moment } | undefined>(undefined);
let shown = { hash: '', place: '' };
let timer: ReturnType<typeof setTimeout> | undefined;

export function trackAddress(): void {
  readAddress();
  addEventListener('hashchange', readAddress);
  effect(selectRequestedStep);
  effect(writeAddress);
}

/**
 * Returns the actor's step at the displayed moment. A master records steps only while its charts
 * are open, so the link of a server's event carries the state, and works on any master.
 */
export function getDisplayedStep(sessionId: string): Step | undefined {
  const actor = store.history.actors.get(sessionId);
  const step = actor && store.history.stepAt(actor, store.moment.value);
  const { address, moment } = requested.value ?? {};
  if (address?.known?.actor !== sessionId || store.moment.value !== moment) return step;
  const { state } = address.known;
  if (step?.toText === state && !isSilent(step)) return step;
  const to = state.split('.').reduceRight<StateValue>((child, key) => ({ [key]: child }), {});
  return {
    number: 0,
    at: address.at,
    since: address.at,
    actorId: sessionId,
    event: undefined,
    sourceId: undefined,
    from: undefined,
    fromText: '',
    to,
    toText: state,
    status: 'active',
    snapshot: { value: to },
  };
}

/** Back returns to other charts, or to the present, but not through each step in between. */
const getPlace = (open: readonly string[], isPast: boolean) => `${formatHash(open)} ${isPast}`;

function readAddress(): void {
  const hash = embedder?.getHash() ?? location.hash;
  const open = parseOpenCharts(hash);
  const address = parseMoment(hash);
  if (formatHash(open, address) === shown.hash) return;
  clearTimeout(timer);
  shown = { hash: formatHash(open, address), place: getPlace(open, address !== undefined) };
  const moment = address && { at: address.at, number: Number.POSITIVE_INFINITY };
  batch(() => {
    store.open.value = open;
    store.moment.value = moment;
    store.selected.value = undefined;
    requested.value = address && moment && { address, moment };
  });
}

function selectRequestedStep(): void {
  const { address, moment } = requested.value ?? {};
  if (address?.steps === undefined || store.moment.value !== moment) return;
  store.version.value;
  const steps = store.getSteps();
  const step = steps[countUntil(steps, { at: address.at, number: -1 }) + address.steps - 1];
  if (step?.at === address.at) store.goTo(step);
}

function toAddress(moment: Moment): MomentAddress {
  const { at, number } = moment;
  if (moment === requested.peek()?.moment) return requested.peek()!.address;
  if (number === Number.POSITIVE_INFINITY) return { at };
  const steps = store.getSteps();
  return { at, steps: countUntil(steps, moment) - countUntil(steps, { at, number: -1 }) };
}

function writeAddress(): void {
  const open = store.open.value;
  const moment = store.moment.value;
  const hash = formatHash(open, moment && toAddress(moment));
  if (hash === shown.hash) return;
  const place = getPlace(open, moment !== undefined);
  const replace = place === shown.place;
  shown = { hash, place };
  if (embedder !== undefined) {
    embedder.setHash(hash, { replace });
    return;
  }
  const url = hash || location.pathname;
  clearTimeout(timer);
  if (replace) timer = setTimeout(() => history.replaceState(null, '', url), REPLACE_DELAY_MS);
  else history.pushState(null, '', url);
}
