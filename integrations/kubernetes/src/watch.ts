/** etcd's Watch stream. A watch is a position in the store's history, so it buffers no events. */
import type { ServerDuplexStream } from '@grpc/grpc-js';
import type { IWatchCreateRequest, IWatchRequest } from 'etcd3';
import { type Decoded, toKeyValue } from './calls.ts';
import { refuseOtherFields } from './errors.ts';
import type { Sequencer } from './sequencer.ts';
import { isInRange, type Version } from './store.ts';

const PROGRESS_INTERVAL_MS = 5000;
/** The id of a reply that concerns all watches of the stream. */
const ALL_WATCHES = -1;
const CREATE_FIELDS = ['key', 'range_end', 'start_revision', 'prev_kv', 'progress_notify'];

type CreateRequest = Decoded<IWatchCreateRequest>;
type Request = Partial<Decoded<IWatchRequest>>;
type Watch = CreateRequest & { includes(version: Version): boolean; nextRevision: number };

export function serveWatches(sequencer: Sequencer, stream: ServerDuplexStream<Request, object>) {
  const { getStore } = sequencer.log;
  const watches = new Map<number, Watch>();
  let nextId = 0;
  const send = (reply: object, revision = getStore().revision) =>
    stream.writableEnded || stream.write({ header: { revision }, ...reply });
  const isSynced = (watch: Watch) => watch.nextRevision === getStore().revision + 1;

  function create(request: CreateRequest): void {
    refuseOtherFields(request, CREATE_FIELDS);
    const [start, end] = [request.key.toString('latin1'), request.range_end.toString('latin1')];
    const includes = ({ key }: Version) => isInRange(key, start, end);
    const nextRevision = request.start_revision || getStore().revision + 1;
    watches.set(nextId, { ...request, includes, nextRevision });
    send({ watch_id: nextId++, created: true });
    sendEvents();
  }

  function sendEvents(): void {
    const { history, revision, compaction } = getStore();
    for (const [watch_id, watch] of watches) {
      if (watch.nextRevision < Math.max(compaction.upTo, 0)) {
        watches.delete(watch_id);
        send({ watch_id, canceled: true, compact_revision: compaction.upTo });
        continue;
      }
      for (; watch.nextRevision <= revision && !stream.writableNeedDrain; watch.nextRevision++) {
        const hasPrevious = watch.prev_kv && watch.nextRevision > compaction.upTo;
        const events = history.get(watch.nextRevision)?.filter(watch.includes) ?? [];
        if (events.length === 0) continue;
        const toEvent = (version: Version) => ({
          type: version.put ? 0 : 1,
          kv: toKeyValue(version),
          prev_kv: hasPrevious && version.previous?.put ? toKeyValue(version.previous) : undefined,
        });
        send({ watch_id, events: events.map(toEvent) }, watch.nextRevision);
      }
    }
  }

  function handle({ create_request, cancel_request }: Request): void {
    if (create_request) create(create_request);
    else if (cancel_request) {
      if (watches.delete(cancel_request.watch_id)) send({ ...cancel_request, canceled: true });
    } else if (watches.size > 0 && watches.values().every(isSynced))
      send({ watch_id: ALL_WATCHES });
  }

  const progressTimer = setInterval(() => {
    for (const [watch_id, watch] of watches)
      if (watch.progress_notify && isSynced(watch) && !stream.writableNeedDrain) send({ watch_id });
  }, PROGRESS_INTERVAL_MS);
  const fail = (error: unknown) => stream.emit('error', error);
  sequencer.on('current', sendEvents).on('interrupted', fail);
  stream.on('drain', sendEvents).on('data', (request) => Promise.try(handle, request).catch(fail));
  stream.once('close', () => {
    clearInterval(progressTimer);
    sequencer.off('current', sendEvents).off('interrupted', fail);
  });
}
