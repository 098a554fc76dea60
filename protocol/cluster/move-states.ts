/** The states of a volume's move. The web UI loads them, so they are apart from the schemas. */

/** Those of a move that is under way, in their order. From `starting` on, the target's copy counts. */
export const activeMoveStates = ['preparing', 'stopping', 'copying', 'starting'] as const;
/** `refused`: the move has ended before it stopped anything. */
export const finalMoveStates = ['succeeded', 'refused', 'failed', 'cancelled'] as const;
export type MoveState = (typeof activeMoveStates | typeof finalMoveStates)[number];
