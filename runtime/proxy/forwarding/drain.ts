/**
 * Ends the connections to an instance that has left the catalog (docs/design/services.md#draining).
 * Busy ones postpone its signal and are never closed, idle ones leave before the signal, and
 * lasting ones are closed shortly after it.
 */
import type { UnlistedEndpoint } from '#protocol/services/catalog.ts';
import type { Activity } from '../observers/observer.ts';
import type { Flow, FlowSet } from './flows.ts';

/** After the signal, the server has this long to close its lasting connections itself. */
const LINGER_MS = 1000;

export class Drain {
  /** An instance that the catalog does not mention has been signalled, or has ended. */
  state: UnlistedEndpoint['state'] | 'stopping' = 'unready';
  /** Whether another instance is listed. */
  hasAlternative = false;
  /** The flows that were busy at the last `advance`. */
  awaitedCount = 0;
  private readonly flows: FlowSet;
  /** The flows that have been busy ever since the drain began. */
  private readonly earlier: Set<Flow>;
  private closeAtMs = Infinity;

  /** `flows` is the backend's own set, which shrinks. */
  constructor(flows: FlowSet) {
    this.flows = flows;
    this.earlier = new Set(flows.list());
  }

  private get isClosing(): boolean {
    return this.state === 'stopping' && performance.now() >= this.closeAtMs;
  }

  advance(): void {
    const { flows, earlier } = this;
    for (const flow of flows.list()) flow.check?.();
    const isBusy = (flow: Flow) => flows.has(flow) && flow.getActivity() === 'busy';
    for (const flow of earlier) if (!isBusy(flow)) earlier.delete(flow);
    this.awaitedCount = flows.list().filter((flow) => this.advanceFlow(flow) === 'busy').length;
    if (this.state === 'stopping')
      this.closeAtMs = Math.min(this.closeAtMs, performance.now() + LINGER_MS);
  }

  /** Also called after each reply, because a pool's connection is idle only for a moment. */
  advanceFlow(flow: Flow): Activity {
    const activity = flow.getActivity();
    if (activity !== 'busy') this.earlier.delete(flow);
    // An instance that fails a check may return, and keeps its connections.
    if (this.state === 'unready') return activity;
    // While the only instance finishes a long request, its other clients can still use it.
    const isStillServing =
      this.state === 'draining' && !this.hasAlternative && this.earlier.size > 0;
    if (!isStillServing) flow.redirect?.(activity);
    if (activity !== 'busy' && this.isClosing) flow.close();
    return activity;
  }
}
