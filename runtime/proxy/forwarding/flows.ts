/** The requests and connections that an instance serves. */
import type { Activity } from '../observers/observer.ts';

export interface Flow {
  /** Set by the one `FlowSet` that holds the flow. */
  position?: number;
  getActivity(): Activity;
  /** Ends the flow if the kernel knows that the instance has closed it. */
  check?(): void;
  /** Sends the client to another instance, if that interrupts nothing. Called repeatedly. */
  redirect?(activity: Activity): void;
  /** Never called while the flow is `busy`. */
  close(): void;
}

/**
 * A `Set` would keep finished requests and their buffers alive until the next major GC
 * (docs/findings/v8-map-retains-deleted-values.sh).
 */
export class FlowSet {
  private readonly flows: Flow[] = [];

  get size(): number {
    return this.flows.length;
  }

  has(flow: Flow): boolean {
    return flow.position !== undefined && this.flows[flow.position] === flow;
  }

  add(flow: Flow): void {
    flow.position = this.flows.length;
    this.flows.push(flow);
  }

  /** Does nothing unless the set has the flow. */
  delete(flow: Flow): void {
    if (!this.has(flow)) return;
    const last = this.flows.pop()!;
    if (last === flow) return;
    last.position = flow.position!;
    this.flows[last.position] = last;
  }

  /** Returns a copy, in no particular order. */
  list(): Flow[] {
    return [...this.flows];
  }
}
