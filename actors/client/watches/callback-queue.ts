/**
 * Orders callbacks to the application. Replies are held back while the client checks for missed
 * events, so that a watch event is delivered before any reply that shows the change. ZooKeeper
 * gives the same guarantee.
 */
import Denque from 'denque';

export class CallbackQueue {
  private readonly held = new Denque<() => void>();
  private holds = 0;
  /** Incremented when the session ends, which invalidates all holds. */
  private generation = 0;
  private isDraining = false;

  /** Runs the callback now, or after all holds are released and all earlier callbacks have run. */
  enqueue(callback: () => void): void {
    if (this.holds === 0 && this.held.length === 0) {
      callback();
      return;
    }
    this.held.push(callback);
    this.drain();
  }

  /**
   * Holds back all callbacks. Returns a function that releases the hold and must be called once.
   */
  hold(): () => void {
    const { generation } = this;
    this.holds += 1;
    return () => {
      if (generation !== this.generation) return;
      this.holds -= 1;
      this.drain();
    };
  }

  /** Drops all holds and runs the queued callbacks. Called when the session ends. */
  flush(): void {
    this.generation += 1;
    this.holds = 0;
    this.drain();
  }

  private drain(): void {
    if (this.isDraining) return;
    this.isDraining = true;
    try {
      while (this.holds === 0) {
        const next = this.held.shift();
        if (next === undefined) return;
        next();
      }
    } finally {
      this.isDraining = false;
    }
  }
}
