/**
 * Warm standby: a master that is not the leader periodically reads tasks and launches and preloads
 * the launches, so that after a failover it reads only what has changed
 * (docs/design/masters.md#warm-standby). This is only an optimization; correctness does not depend
 * on its progress.
 */

import type { FrameworkId } from '#protocol/core/ids.ts';
import { treePaths } from '#protocol/znodes/paths.ts';
import type { SessionClient } from '../../client/session/session-client.ts';
import { type TreeCache, TreeReader } from '../../client/tree-reader.ts';
import { TimeSlicer } from '../../core/time-slicer.ts';
import { msUntilAlignedTick } from '../../core/timer-coalescing.ts';
import type { Ports, Timer } from '../../ports/actor.ts';
import { RecordCipher } from '../../shared/auth/record-cipher.ts';
import { Seal } from '../../shared/auth/seal.ts';
import { defaultTiming, type MasterOptions } from '../config/options.ts';
import { RecoveredLaunches } from './recovered-launches.ts';
import { readLaunches } from './recovery.ts';

/**
 * A restarted master may have to lead soon. It does not scan at once, because the master that has
 * replaced it is probably still recovering from the same coords, and often on the same cpus.
 */
export const FIRST_SCAN_MS = 5_000;

export class WarmStandby {
  /** Number of tasks and launch znodes that the last scan found. */
  records = 0;
  private readonly ports: Ports;
  private readonly client: SessionClient;
  private readonly options: MasterOptions;
  private readonly periodMs: number;
  private cache: TreeCache = new Map();
  private recoveredLaunches = new RecoveredLaunches();
  private cipher: RecordCipher;
  private readonly work: TimeSlicer;
  private reader: TreeReader | undefined;
  private timer: Timer | undefined;
  /** The last known zxid at the start of the previous scan. */
  private zxid = 0;

  constructor(ports: Ports, client: SessionClient, options: MasterOptions) {
    this.ports = ports;
    this.client = client;
    this.options = options;
    this.cipher = new RecordCipher(new Seal(options.digest));
    this.work = new TimeSlicer(ports.clock);
    this.periodMs = options.timing?.standbyScanMs ?? defaultTiming.standbyScanMs;
    this.timer = ports.clock.after(Math.min(FIRST_SCAN_MS, this.periodMs), () => this.scan());
  }

  /** Stops scanning and hands the preloaded state to the caller. */
  stop(): { cache: TreeCache; recoveredLaunches: RecoveredLaunches; cipher: RecordCipher } {
    const { cache, recoveredLaunches, cipher } = this;
    this.timer?.cancel();
    this.reader?.cancel();
    this.work.end();
    this.cache = new Map();
    this.recoveredLaunches = new RecoveredLaunches();
    this.cipher = new RecordCipher(new Seal(this.options.digest));
    this.reader = undefined;
    this.records = 0;
    return { cache, recoveredLaunches, cipher };
  }

  private scheduleScan(): void {
    const { clock } = this.ports;
    // Ping replies carry the last zxid. A read request would wake the quorum of an idle cluster
    // from quiescence.
    this.timer = clock.after(msUntilAlignedTick(clock, this.periodMs), () =>
      this.client.pingedZxid === this.zxid ? this.scheduleScan() : this.scan(),
    );
  }

  private scan(isRepeated = false): void {
    const { client, cache, recoveredLaunches, cipher } = this;
    const { clock, log } = this.ports;
    const { bundled } = this.options;
    const reader = new TreeReader({ client, clock, log, cache });
    this.reader = reader;
    this.zxid = client.pingedZxid;
    recoveredLaunches.beginScan();
    const begin = () => {
      reader.children(treePaths.frameworks, (id) => {
        const launcher = recoveredLaunches.getLauncher(id as FrameworkId);
        readLaunches(reader, cipher, launcher.id, (found) =>
          recoveredLaunches.addFound(found, launcher),
        );
      });
      const launcher = recoveredLaunches.getLauncher(bundled.id);
      bundled.preload(reader, cipher, (found) =>
        recoveredLaunches.addStored(found, launcher, () => undefined),
      );
    };
    const onLoaded = () => {
      // A scan is no snapshot: it can see a launch, and then the later one that took over its port.
      // So we load only launches that two scans have seen. After our start all are new: we scan
      // again now, or the ledger would stay empty for another period.
      if (recoveredLaunches.isMostlyFresh && !isRepeated) return this.scan(true);
      this.records = [...cache.values()].reduce((sum, { entries }) => sum + entries.length, 0);
      this.scheduleScan();
    };
    reader.start(treePaths.root, begin, () => {
      reader.evictUnlisted();
      this.work.begin('launches', recoveredLaunches.loadConfirmed(), onLoaded);
    });
  }
}
