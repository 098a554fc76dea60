/**
 * Watches the coords and the masters for the web UI. It needs neither a leader nor a quorum, and
 * keeps the statecharts' events, so that the inspector can show the moment of each entry.
 */
import type { Logger, Timer } from '../../../actors/ports/actor.ts';
import { CoordStatusCollector } from '../../../actors/shared/coord-status.ts';
import type { InspectionEvent } from '../../../protocol/cluster/inspection-api.ts';
import { createSubjects } from '../../../protocol/nats/subjects.ts';
import { InspectionListener } from '../../../runtime/inspection/listener.ts';
import type { QuorumView } from '../../model/quorum-view.ts';
import { type EventHubOptions, serializeItem } from '../inspector/event-hub.ts';
import { ReplayBuffer, serverKinds, serverReplayLimits } from '../inspector/replay-buffer.ts';
import { QuorumHistory } from './history.ts';

type RecorderOptions = EventHubOptions & { readonly log: Logger };

/** The precision of a pause. A coord answers from memory, and a quiescent quorum stays so. */
const QUERY_INTERVAL_MS = 250;
const QUERY_TIMEOUT_MS = 1_000;

export class QuorumRecorder {
  readonly events = new ReplayBuffer(serverReplayLimits);
  private readonly options: RecorderOptions;
  private readonly history: QuorumHistory;
  private readonly listener: InspectionListener;
  private readonly collector: CoordStatusCollector;
  private readonly firstQuery = Promise.withResolvers<void>();
  private timer: Timer | undefined;

  constructor(options: RecorderOptions) {
    const { clock, cluster } = options;
    const subjects = createSubjects(cluster);
    this.options = options;
    this.history = new QuorumHistory(clock.wallMs());
    this.listener = new InspectionListener({
      ...options,
      subjects: serverKinds.map((kind) => subjects.inspectAll(kind)),
      onEvent: (event) => this.record(event),
      onErrorChange: () => undefined,
    });
    // The cause of an exit is in the context of the supervisor's chart.
    this.listener.watch(
      serverKinds.map((kind) => ({ kind, detail: kind === 'child' ? 'full' : 'list' })),
    );
    const deps = { ...options, subjects, gatherMs: QUERY_TIMEOUT_MS, endsEarly: true };
    this.collector = new CoordStatusCollector(deps, 'web-ui');
    this.query();
  }

  /** Returns undefined while this master has no connection to NATS, and so sees nothing. */
  async getView(): Promise<QuorumView | undefined> {
    const { transport, clock } = this.options;
    await this.firstQuery.promise;
    return transport.isConnected() ? this.history.getView(clock.wallMs()) : undefined;
  }

  end(): void {
    this.timer?.cancel();
    this.listener.end();
    this.collector.end();
  }

  private record(event: InspectionEvent): void {
    this.events.add(event, serializeItem(event));
    this.history.addEvent(event, this.options.clock.wallMs());
  }

  private query(): void {
    const { transport, clock } = this.options;
    const askedAtMs = clock.wallMs();
    const wasConnected = transport.isConnected();
    this.collector.query((reports) => {
      const nowMs = clock.wallMs();
      // If this process has stalled, the timeout fires before the waiting replies are read.
      const hasStalled = nowMs - askedAtMs > QUERY_TIMEOUT_MS + QUERY_INTERVAL_MS;
      if (!hasStalled && wasConnected && transport.isConnected())
        this.history.addReports(reports, askedAtMs, nowMs);
      if (!hasStalled) this.firstQuery.resolve();
      this.timer = clock.after(QUERY_INTERVAL_MS, () => this.query());
    });
  }
}
