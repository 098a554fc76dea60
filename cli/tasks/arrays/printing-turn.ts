/** Lets the elements of an array be read side by side, and printed one after another. */

/** An element with more output than this reads on only when it is its turn to be printed. */
const READ_AHEAD_BYTES = 32 * 1024;
/** Reads are batched, so that client, NATS, master and agents wake once per batch. */
export const READ_BATCH_SIZE = 24;

type WaitForReader = () => Promise<void> | undefined;

export class PrintingTurn {
  hasBegun = false;
  private readonly previous: Promise<unknown>;
  private readonly waitForPrinter: WaitForReader;
  private readonly held: (() => void)[] = [];
  private heldBytes = 0;

  /** `previous` resolves when the elements before this one are printed. */
  constructor(previous: Promise<unknown>, waitForPrinter: WaitForReader) {
    this.previous = previous;
    this.waitForPrinter = waitForPrinter;
  }

  /** Calls `write` now if the turn has begun, and otherwise at its beginning. */
  print(write: () => void, bytes = 0): void {
    this.heldBytes += bytes;
    if (this.hasBegun) write();
    else this.held.push(write);
  }

  readonly waitForReader: WaitForReader = () => {
    if (this.hasBegun) return this.waitForPrinter();
    return this.heldBytes > READ_AHEAD_BYTES ? this.begin() : undefined;
  };

  /** Waits for the turn and for a slow reader, and prints what is held. */
  async begin(): Promise<void> {
    await this.previous;
    await this.waitForPrinter();
    this.hasBegun = true;
    for (const write of this.held.splice(0)) write();
  }
}
