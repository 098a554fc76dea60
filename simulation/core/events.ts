/**
 * The protocol events of a run, which trigger faults and reveal rare situations. A name has no ids
 * in it, so a run has a few hundred distinct ones:
 *
 * - `log session expired`: a line of a process's log
 * - `chart coordinator preparing > leading`: a statechart's transition
 * - `sent quorum.accept`, `received agent.launch`: a message, by its type
 * - `applied session expired`: an operation, at the first coord that applies it
 * - `disk synced`, `process started`, `process resumed`
 */

/** Runs in the middle of the node's turn, so it must schedule whatever affects the node. */
export type EventListener = (node: string, event: string) => void;

export class ProtocolEvents {
  private readonly listeners: EventListener[] = [];

  get hasListeners(): boolean {
    return this.listeners.length > 0;
  }

  listen(listener: EventListener): void {
    this.listeners.push(listener);
  }

  emit(node: string, event: string): void {
    for (const listener of this.listeners) listener(node, event);
  }
}
