/**
 * A cluster's upgrade (docs/design/hosts.md#upgrades). The host registry stores the state, and
 * `mesozoo upgrade` sends the events. Each state accepts the request that led to it, so that a
 * repeated command resumes.
 */
import { setup } from 'xstate';

export interface UpgradeEvent {
  readonly type: 'UPGRADE_REQUESTED' | 'ROLLBACK_REQUESTED' | 'FINALIZE_REQUESTED' | 'HOSTS_DONE';
}

export const upgradeMachine = setup({ types: { events: {} as UpgradeEvent } }).createMachine({
  id: 'upgrade',
  initial: 'idle',
  states: {
    /** No upgrade is open. Hosts may join only in this state. */
    idle: { on: { UPGRADE_REQUESTED: 'upgrading' } },
    upgrading: {
      on: { UPGRADE_REQUESTED: {}, HOSTS_DONE: 'upgraded', ROLLBACK_REQUESTED: 'rollingBack' },
    },
    /** Every host runs the new release, which still writes only what the old one can read. */
    upgraded: {
      on: {
        UPGRADE_REQUESTED: 'upgrading',
        ROLLBACK_REQUESTED: 'rollingBack',
        FINALIZE_REQUESTED: 'finalizing',
      },
    },
    rollingBack: {
      on: { ROLLBACK_REQUESTED: {}, HOSTS_DONE: 'closed', UPGRADE_REQUESTED: 'upgrading' },
    },
    /** Some hosts may refuse the old release already, so there is no way back. */
    finalizing: { on: { FINALIZE_REQUESTED: {}, HOSTS_DONE: 'closed' } },
    /** The registry then stores `idle`, for the next upgrade. */
    closed: { type: 'final' },
  },
});
