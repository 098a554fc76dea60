/**
 * The lifecycle of an agent, with Mesos' states. The agent recovers its tasks, detects the leading
 * master, and registers with it. It registers again when the leader changes or stops pinging. Tasks
 * keep running in every state, unless a shutdown or a refusal ends them.
 */
import { setup } from 'xstate';

export type AgentEvent =
  /** The checkpoint has been replayed, and all its attempts are recovered. */
  | { readonly type: 'RECOVERED' }
  /** The agent has detected a leader that it is not registered with. */
  | { readonly type: 'LEADER_DETECTED' }
  | { readonly type: 'REGISTERED' }
  /** No message has arrived from the leader within the ping timeout. */
  | { readonly type: 'PINGS_MISSED' }
  /** The leader does not know this agent. */
  | { readonly type: 'REREGISTRATION_REQUESTED' }
  /** Another agent with this id is registered, and answers. */
  | { readonly type: 'DUPLICATE_DETECTED' }
  | { readonly type: 'STOP_REQUESTED' }
  /** No attempt is starting or terminating, and the updates were acknowledged or have timed out. */
  | { readonly type: 'DRAINED' };

export const agentMachine = setup({
  types: { events: {} as AgentEvent },
  actions: {
    register: () => undefined,
    resetBackoff: () => undefined,
    watchPings: () => undefined,
    ignorePings: () => undefined,
    /** Runs before any attempt is killed, so that the leader stops sending launches here. */
    announceDraining: () => undefined,
    settleAttempts: () => undefined,
    leave: () => undefined,
  },
  delays: {
    /** Exponential backoff with jitter, so that not all agents contact a new leader at once. */
    registrationBackoff: 200,
  },
}).createMachine({
  id: 'agent',
  initial: 'recovering',
  states: {
    recovering: {
      on: { RECOVERED: 'detecting', STOP_REQUESTED: 'leaving' },
    },
    detecting: {
      on: {
        LEADER_DETECTED: { target: 'registering', actions: 'resetBackoff' },
        STOP_REQUESTED: 'leaving',
      },
    },
    registering: {
      after: {
        registrationBackoff: { target: 'registering', reenter: true, actions: 'register' },
      },
      on: {
        REGISTERED: 'registered',
        LEADER_DETECTED: { target: 'registering', reenter: true, actions: 'resetBackoff' },
        REREGISTRATION_REQUESTED: {},
        DUPLICATE_DETECTED: 'refused',
        STOP_REQUESTED: 'leaving',
      },
    },
    registered: {
      entry: 'watchPings',
      exit: 'ignorePings',
      on: {
        LEADER_DETECTED: { target: 'registering', actions: 'resetBackoff' },
        PINGS_MISSED: { target: 'registering', actions: 'resetBackoff' },
        REREGISTRATION_REQUESTED: { target: 'registering', actions: 'resetBackoff' },
        REGISTERED: {},
        STOP_REQUESTED: 'leaving',
      },
    },
    /** The agent never registers again, and exits once it has stopped its attempts. */
    refused: {
      on: { STOP_REQUESTED: 'leaving' },
    },
    leaving: {
      entry: ['announceDraining', 'settleAttempts'],
      on: {
        DRAINED: 'stopped',
        LEADER_DETECTED: {},
        STOP_REQUESTED: {},
      },
    },
    stopped: { type: 'final', entry: 'leave' },
  },
});
