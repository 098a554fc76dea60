/**
 * A master that does not lead reads tasks and launches from time to time, so that as a new leader it need read only
 * those that have changed since (decision 54), and enters launches in its inheritance. Nothing depends on how far
 * it has come.
 */
import type { FrameworkId } from '../../../protocol/core/ids.ts';
import { treePaths } from '../../../protocol/znodes/paths.ts';
import type { SessionClient } from '../../client/session/session-client.ts';
import { type TreeMemory, TreeReader } from '../../client/tree-reader.ts';
import { untilBeatMs } from '../../core/beat.ts';
import { SlicedWork } from '../../core/sliced-work.ts';
import type { Ports, Timer } from '../../ports/actor.ts';
import { defaultTiming, type MasterOptions } from '../options.ts';
import { Inheritance } from './inheritance.ts';
import { readLaunches } from './recovery.ts';

export class ReadAhead {
  /** Tasks and launches that the last reading has found. */
  records = 0;
  private readonly ports: Ports;
  private readonly client: SessionClient;
  private readonly options: MasterOptions;
  private memory: TreeMemory = new Map();
  private inheritance = new Inheritance();
  private readonly work: SlicedWork;
  private reader: TreeReader | undefined;
  private timer: Timer | undefined;
  /** Of the tree, when the last reading began. */
  private zxid = 0;

  constructor(ports: Ports, client: SessionClient, options: MasterOptions) {
    this.ports = ports;
    this.client = client;
    this.options = options;
    this.work = new SlicedWork(ports.clock);
    this.wait();
  }

  /** What it has read is the caller's from now on. */
  stop(): { readonly memory: TreeMemory; readonly inheritance: Inheritance } {
    const { memory, inheritance } = this;
    this.timer?.cancel();
    this.reader?.cancel();
    this.work.end();
    this.memory = new Map();
    this.inheritance = new Inheritance();
    this.reader = undefined;
    this.records = 0;
    return { memory, inheritance };
  }

  private wait(): void {
    const { clock } = this.ports;
    const periodMs = this.options.timing?.readAheadMs ?? defaultTiming.readAheadMs;
    // Pings tell whether anything was written: a question would wake the quorum of an idle cluster.
    this.timer = clock.after(untilBeatMs(clock, periodMs), () =>
      this.client.pingedZxid === this.zxid ? this.wait() : this.read(),
    );
  }

  private read(isRepeated = false): void {
    const { client, memory, inheritance } = this;
    const { clock, log } = this.ports;
    const { bundled } = this.options;
    const reader = new TreeReader({ client, clock, log, memory });
    this.reader = reader;
    this.zxid = client.pingedZxid;
    inheritance.beginReading();
    const begin = () => {
      reader.children(treePaths.frameworks, (id) => {
        const isBundled = bundled.some((maker) => maker.id === id);
        const launcher = inheritance.launcherOf(id as FrameworkId);
        readLaunches(reader, { id: launcher.id, isBundled }, (found) =>
          inheritance.found(found, launcher),
        );
      });
      for (const maker of bundled) maker.readAhead(reader);
    };
    const entered = () => {
      if (inheritance.isMostlyFresh && !isRepeated) return this.read(true);
      this.records = [...memory.values()].reduce((sum, { entries }) => sum + entries.length, 0);
      this.wait();
    };
    reader.start(treePaths.root, begin, () => {
      reader.forgetOthers();
      this.work.begin('launches', inheritance.enterConfirmed(), entered);
    });
  }
}
