/** Persists the last end of each index of each service. */

import type { TreeReader } from '#actors/client/tree-reader.ts';
import type { InstanceEnd } from '#protocol/services/service-views.ts';
import { treePaths } from '#protocol/znodes/paths.ts';
import type { Service } from '../model/records.ts';
import { RecordDirectory } from './record-directory.ts';
import { endRecord } from './record-schemas.ts';

type StoredEnd = InstanceEnd & { readonly service: string };

export class EndStore {
  readonly records = new RecordDirectory<StoredEnd>(treePaths.serviceEnds);

  /** The returned list is complete when the reader is done. */
  read(reader: TreeReader): StoredEnd[] {
    return this.records.read(reader, endRecord, ({ service, index }) => getName(service, index));
  }

  /** Deletes the records whose service is gone. */
  restore(stored: readonly StoredEnd[], services: ReadonlyMap<string, Service>): void {
    for (const { service: name, ...end } of stored) {
      const service = services.get(name);
      if (service === undefined) this.records.delete(getName(name, end.index));
      else service.volatile.lastEnds.set(end.index, end);
    }
  }

  put({ name, volatile }: Service, end: InstanceEnd): void {
    volatile.lastEnds.set(end.index, end);
    this.records.put(getName(name, end.index), { ...end, service: name });
  }

  /** Deletes the ends of the indexes from `first` on. */
  deleteFrom({ name, volatile }: Service, first: number): void {
    for (const index of volatile.lastEnds.keys()) {
      if (index < first) continue;
      volatile.lastEnds.delete(index);
      this.records.delete(getName(name, index));
    }
  }
}

function getName(service: string, index: number): string {
  return `${service}-${index}`;
}
