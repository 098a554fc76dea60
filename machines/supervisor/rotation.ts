/**
 * One rotation of the cluster's secrets. The chart's state is stored in the host registry, so that
 * any supervisor can take the next step. A phase ends when the hosts have applied it.
 */
import { assign, setup } from 'xstate';

export interface RotationContext {
  /** Names the new secret. */
  readonly id: string;
  /** The rotation stops after installing, until it is requested again. */
  readonly isHeld: boolean;
  /** The rotation that must follow, because a host has left with this one's secret. */
  readonly nextId?: string | undefined;
}

export type RotationEvent =
  | ({ readonly type: 'REQUESTED' } & Omit<RotationContext, 'nextId'>)
  | { readonly type: 'SECRETS_EXPOSED'; readonly id: string }
  | { readonly type: 'ALL_APPLIED' };

export const rotationMachine = setup({
  types: {
    context: {} as RotationContext,
    events: {} as RotationEvent,
    input: {} as Pick<RotationContext, 'id'> & Partial<RotationContext>,
  },
  guards: {
    isReleased: ({ context }) => !context.isHeld,
    hasNext: ({ context }) => context.nextId !== undefined,
  },
  actions: {
    restart: assign(({ context, event }) => ({
      id: 'id' in event ? event.id : context.nextId!,
      isHeld: false,
      nextId: undefined,
    })),
    // A rotation that is under way cannot be held, because secrets may have leaked.
    resume: assign(({ context, event }) =>
      context.isHeld && event.type === 'REQUESTED' ? { isHeld: event.isHeld } : {},
    ),
    queueNext: assign(({ event }) => ('id' in event ? { nextId: event.id } : {})),
  },
}).createMachine({
  id: 'rotation',
  context: ({ input }) => ({ isHeld: false, ...input }),
  initial: 'installing',
  states: {
    /** Hosts begin to accept the new secret. Nothing depends on it yet, so it can be replaced. */
    installing: {
      on: {
        REQUESTED: { actions: 'resume' },
        SECRETS_EXPOSED: { actions: 'restart' },
        ALL_APPLIED: [{ guard: 'isReleased', target: 'switching' }, {}],
      },
    },
    /** Hosts begin to present the new secret, and to seal and sign with it. */
    switching: {
      on: { REQUESTED: {}, SECRETS_EXPOSED: { actions: 'queueNext' }, ALL_APPLIED: 'retiring' },
    },
    /** Hosts stop accepting the old secret. */
    retiring: {
      on: {
        REQUESTED: {},
        SECRETS_EXPOSED: { actions: 'queueNext' },
        ALL_APPLIED: [
          { guard: 'hasNext', target: 'installing', actions: 'restart' },
          { target: 'complete' },
        ],
      },
    },
    complete: { type: 'final' },
  },
});
