/**
 * The inspector's state. Components read these signals, and change them through the functions
 * below.
 */
import { computed, effect, signal } from '@preact/signals';
import { listActors, openAtOnceMax } from '../model/actor-list.ts';
import { History, type Moment, type Step } from '../model/history.ts';
import {
  type Hello,
  type ServerMessage,
  type Warning,
  watchedMax,
} from '../model/inspector-protocol.ts';
import { findAdjacentStep, MergedSteps } from '../model/merged-steps.ts';
import { type Connection, type ConnectionState, connectLive } from './connection.ts';
import { embedder, reconnectEvent } from './embedder.ts';

export const history = new History();
/** Incremented when the history changes, at most once per frame. */
export const version = signal(0);
/** Follows `version` a few times per second, because a list that changes faster is unreadable. */
export const listVersion = signal(0);
const listIntervalMs = 120;

export const connection = signal<ConnectionState>({ state: 'connecting' });
export const hello = signal<Hello | undefined>(undefined);
export const warning = signal<Warning | undefined>(undefined);
export const dropped = signal(0);

/** The displayed moment; undefined means live. */
export const moment = signal<Moment | undefined>(undefined);
/** Session ids of the open charts. */
export const open = signal<readonly string[]>([]);
export const filter = signal('');
/** The keyboard cursor in the actor list. */
export const cursor = signal<string | undefined>(undefined);
/** The step whose payload is shown. */
export const selected = signal<Step | undefined>(undefined);
export const helpShown = signal(false);

/** Ticks once a second, to update the time spent in a state. */
export const second = signal(0);
let clockOffsetMs = 0;
/** The current time by the server's clock, to which step times refer. */
export const getServerNow = () => Date.now() + clockOffsetMs;
let lostAt: number | undefined;
/** The reference time for durations: the displayed moment, the time of the disconnect, or now. */
export const getDisplayedNow = () => moment.value?.at ?? lostAt ?? getServerNow();

export const list = computed(() => {
  listVersion.value;
  return listActors(history, moment.value, filter.value);
});

const merged = new MergedSteps();
/**
 * Returns the steps of the open charts. The array may grow in place, so callers must also depend on
 * `version`.
 */
export function getOpenSteps(): readonly Step[] {
  version.value;
  return merged.merge(history, open.value);
}

/** Returns the steps through which the user moves: those of the open charts, or else all. */
export const getSteps = (): readonly Step[] =>
  open.value.length === 0 ? history.steps : getOpenSteps();

let live: Connection | undefined;

export function start(): void {
  const url = new URL('/live', location.href);
  url.protocol = url.protocol === 'https:' ? 'wss:' : 'ws:';
  live = connectLive({
    getTarget: () => embedder?.getTarget() ?? { url: url.href },
    onState: (state) => {
      lostAt =
        state.state === 'lost' || state.state === 'refused'
          ? (lostAt ?? getServerNow())
          : undefined;
      connection.value = state;
    },
    onMessage: receive,
    watched: () => open.value,
  });
  effect(() => live?.watch(open.value));
  // The socket to a stalled master stays open, and would show its last states as live.
  addEventListener(reconnectEvent, () => live?.reconnect());
  setInterval(() => {
    second.value += 1;
  }, 1000);
}

export const retryNow = () => live?.retryNow();

function receive(message: ServerMessage): void {
  if (Array.isArray(message)) {
    history.add(message);
    for (const { event } of message)
      if (event.type === '@xstate.actor') dropped.value += event.dropped ?? 0;
    scheduleRender();
  } else if ('hello' in message) {
    hello.value = message.hello;
    clockOffsetMs = message.hello.nowMs - Date.now();
    history.resume();
    history.addDefinitions(message.hello.definitions ?? {});
  } else if ('warning' in message) warning.value = message.warning ?? undefined;
  else if ('dropped' in message) dropped.value += message.dropped;
}

let isFrameScheduled = false;
let isListScheduled = false;
function scheduleRender(): void {
  if (!isListScheduled) {
    isListScheduled = true;
    setTimeout(() => {
      isListScheduled = false;
      listVersion.value += 1;
    }, listIntervalMs);
  }
  if (isFrameScheduled) return;
  isFrameScheduled = true;
  requestAnimationFrame(() => {
    isFrameScheduled = false;
    version.value += 1;
  });
}

// ── Charts ──────────────────────────────────────────────────────────────────────────────────────────────────

export function openAlone(sessionId: string): void {
  open.value = [sessionId];
}

/** Does nothing if the maximum number of charts is open. */
export function openBeside(sessionId: string): void {
  if (open.value.includes(sessionId) || open.value.length >= watchedMax) return;
  open.value = [...open.value, sessionId];
}

export function openAll(sessionIds: readonly string[]): void {
  open.value = sessionIds.slice(0, openAtOnceMax);
}

export function close(sessionId: string): void {
  open.value = open.value.filter((other) => other !== sessionId);
}

// ── Time ────────────────────────────────────────────────────────────────────────────────────────────────────

export function goLive(): void {
  moment.value = undefined;
  selected.value = undefined;
}

export function goTo(step: Step): void {
  moment.value = { at: step.at, number: step.number };
}

export function goToTime(at: number): void {
  moment.value = { at: Math.round(at), number: Number.POSITIVE_INFINITY };
}

export function togglePause(): void {
  const last = history.steps.at(-1);
  if (moment.value !== undefined) goLive();
  else if (last !== undefined) goTo(last);
}

/**
 * Moves to the previous or next step of the open charts, or of all actors if none is open. Goes
 * live after the last step.
 */
export function stepBy(direction: -1 | 1): void {
  const step = findAdjacentStep(getSteps(), moment.value, direction);
  if (step === undefined) {
    if (direction === 1) goLive();
    return;
  }
  goTo(step);
  if (open.value.length > 0) selected.value = step;
}
