/**
 * Discovers NVIDIA GPUs with `nvidia-smi`. It is not an error if the program is missing, prints
 * garbage or hangs.
 */
import { existsSync, readdirSync, readFileSync } from 'node:fs';
import { join, resolve } from 'node:path';
import type { Capability } from '#actors/agent/model/capabilities.ts';
import type { Gpu, HostGpus } from '#actors/agent/model/gpus.ts';
import type { GpuReading, GpuSample } from '#actors/ports/host-usage.ts';
import type { GpuInventory } from './gpu-inventory.ts';
import { expandMigInstances } from './mig.ts';
import { TimedProgram, toReasonLine } from './timed-program.ts';

const DRIVER = '/proc/driver/nvidia/gpus';
const SHARED_NODES = ['nvidiactl', 'nvidia-uvm', 'nvidia-uvm-tools'];
/** Without persistence mode, an idle host initializes its driver at each call. */
const TIMEOUT_REMEDY = 'turn on persistence mode, or raise MESOZOO_HEALTH_TIMEOUT_SECONDS';
/** Replaces the figures of a failed GPU. Working GPUs may print `[N/A]` or `[Unknown Error]`. */
const FAILURE_MARK = /GPU is lost|GPU requires reset|ERR!/i;
/** nvidia-smi's exit status for an argument that it does not know, as with an old driver. */
const EXIT_BAD_ARGUMENT = 2;
/** The first field is a number, or a missing value such as `[N/A]`. Other lines are messages. */
const ROW = /^ *(\d+|\[.*?\]) *,/;
/** The UUID of a Jetson's GPU has no prefix. */
const UUID = /^(GPU-[\w-]+|[\da-f]{8}(-[\da-f]{4}){3}-[\da-f]{12})$/i;

export interface NvidiaOptions {
  /** A name on the PATH, or a path. */
  readonly nvidiaSmi: string;
  /** The directory of the device nodes. */
  readonly gpuDevices: string;
  /**
   * The maximum number of GPUs to use. On a host that has never listed one, this many are assumed,
   * identified by index.
   */
  readonly gpus?: number | undefined;
  /** See `HostGpus`. */
  readonly closesNodes?: boolean;
  readonly inventory?: GpuInventory;
  /** The limit for each call of `nvidiaSmi`. */
  readonly healthTimeoutSeconds: number;
  readonly agentsPerHost: number;
  /** Selects this agent's share of the GPUs (from 1). Default: all GPUs. */
  readonly agentNumber?: number | undefined;
}

interface QueryResult {
  readonly output: string;
  readonly error?: string;
  readonly status?: number | undefined;
}

interface GpuRows {
  /** The fields of each row, by UUID. */
  readonly rows: ReadonlyMap<string, readonly string[]>;
  readonly error: string | undefined;
  readonly hasUnreadRow: boolean;
}

export class Nvidia {
  /** Whether the last `find` has returned the saved list, for want of an answer. */
  isAssumed = false;
  private readonly options: NvidiaOptions;
  private readonly program: TimedProgram;

  constructor(options: NvidiaOptions) {
    this.options = options;
    this.program = new TimedProgram(options.healthTimeoutSeconds * 1000);
  }

  /**
   * `visible` restricts the GPUs to a comma-separated list of indices or UUIDs, like
   * CUDA_VISIBLE_DEVICES.
   */
  async find(visible?: string): Promise<{ gpus?: HostGpus; capability: Capability }> {
    const {
      gpus: count,
      agentsPerHost,
      agentNumber,
      inventory,
      closesNodes = false,
    } = this.options;
    const { rows, error, hasUnreadRow } = await this.queryGpus('name,memory.total');
    const minors = readMinorNumbers();
    const cards = Array.from(
      rows,
      ([id, [index, , name = '']]): Gpu => ({
        id,
        index: Number(index),
        deviceNode: this.findDeviceNode(`nvidia${minors.get(id) ?? index}`),
        // A missing value is in brackets: `[N/A]`.
        model: /^\w/.test(name) ? name : undefined,
      }),
    );
    let isAnswered = cards.length > 0;
    const listed = !isAnswered
      ? []
      : await expandMigInstances(cards, async (...args) => {
          const result = await this.run(args);
          // A lost GPU fails every call. Any other failure may hide the instances of a GPU.
          if (result.error && !error && result.status !== EXIT_BAD_ARGUMENT) isAnswered = false;
          return result.output;
        });
    // Some of these nodes are created only when CUDA is first used.
    const sharedNodes = SHARED_NODES.map((name) => resolve(this.options.gpuDevices, name));
    // The driver is not loaded yet, or is broken until a reboot. Without GPUs, the agent would
    // register as a host that has none. So we assume those that an earlier run has saved. They get
    // no task until a reading lists them.
    const saved = !isAnswered && count !== 0 ? inventory?.restore() : undefined;
    this.isAssumed = saved !== undefined;
    if (cards.length === 0 && saved === undefined) {
      if (!count) {
        // Tasks of this agent's previous run, or of another agent, may be using the devices.
        const all = this.findProgram() ? this.listUnidentifiedGpus() : [];
        return {
          ...((all.length > 0 || hasUnreadRow) && { gpus: { all, own: [], sharedNodes } }),
          capability: { name: 'gpu', missing: error ?? 'nvidia-smi lists no GPU' },
        };
      }
      // Without UUIDs, CUDA's indices cannot be mapped to device nodes, so no node is denied.
      const all = Array.from({ length: count }, (_, index) => ({ id: String(index), index }));
      return { gpus: { all, own: all, sharedNodes }, capability: { name: 'gpu' } };
    }
    const found = saved ?? listed;
    if (isAnswered && (error === undefined || inventory?.restore() === undefined))
      inventory?.save(found);
    // nvidia-smi omits a GPU that has failed. We add it from the saved list, so that the GPUs
    // behind it keep their positions, by which the agents of a host share them out.
    const all = error === undefined ? found : (inventory?.restore(found) ?? found);
    const own = all
      .filter((gpu) => visible?.split(',').some((word) => matchesGpu(gpu, word.trim())) ?? true)
      .filter(
        (_, position) => agentNumber === undefined || position % agentsPerHost === agentNumber - 1,
      )
      .slice(0, count);
    const unusableNodes = this.listUnidentifiedGpus()
      .map(({ deviceNode }) => deviceNode!)
      .filter((node) => !all.some(({ deviceNode }) => deviceNode === node));
    // Of a GPU in MIG mode that has no instances, a saved list leaves only an unusable node.
    const hasMig = saved
      ? unusableNodes.length > 0 || saved.some(({ parentId }) => parentId)
      : cards.some((card) => !found.includes(card));
    const whyNone =
      all.length === 0
        ? 'the GPUs are in MIG mode, but have no instances'
        : `none of the host's ${all.length} GPUs is assigned to this agent`;
    return {
      gpus: { all, own, sharedNodes, unusableNodes, hasMig, closesNodes },
      capability: {
        name: 'gpu',
        value: own[0]?.model,
        missing: own.length === 0 ? whyNone : undefined,
      },
    };
  }

  mayFindGpus(): boolean {
    return this.options.gpus !== 0 && (this.isAssumed || this.findProgram() !== undefined);
  }

  /** Lists the GPUs that work now, with their load and memory. */
  async read(): Promise<GpuReading> {
    let { rows, error } = await this.queryGpus('name,memory.total,utilization.gpu,memory.used');
    const samples = new Map<string, GpuSample>();
    for (const [id, values] of rows) {
      const [loadPercent, memMiB] = values
        .slice(4)
        .map((text) => (/^\d{1,7}$/.test(text) ? Number(text) : undefined));
      const mark = FAILURE_MARK.exec(values.join())?.[0];
      if (mark === undefined) samples.set(id, { loadPercent, memMiB });
      else error ??= `nvidia-smi reports "${mark}"`;
    }
    return { samples, error };
  }

  /** Maps the UUID of each busy GPU to the pid of a process that uses it. */
  async busy(): Promise<Map<string, number>> {
    const { output } = await this.runQuery('--query-compute-apps=gpu_uuid,pid');
    const rows = output.matchAll(/^ *([\w-]+), *(\d+) *$/gm);
    return new Map(Array.from(rows, ([, id, pid]) => [id!, Number(pid)]));
  }

  /** Each row has the index, the UUID and then `fields`. A row that lacks either is an error. */
  private async queryGpus(fields: string): Promise<GpuRows> {
    const { output, error } = await this.runQuery(`--query-gpu=index,uuid,${fields}`);
    const rows = new Map<string, string[]>();
    let unread: string | undefined;
    for (const line of output.split('\n').filter((text) => ROW.test(text))) {
      const values = line.split(',').map((value) => value.trim());
      if (/^\d+$/.test(values[0]!) && UUID.test(values[1]!)) rows.set(values[1]!, values);
      else unread ??= line;
    }
    if (unread === undefined) return { rows, error, hasUnreadRow: false };
    const remedy = rows.size === 0 ? ' (MESOZOO_GPUS=N declares N GPUs)' : '';
    const reason = `a row of nvidia-smi has no index and UUID${remedy}: ${toReasonLine(unread)}`;
    return { rows, error: error ?? reason, hasUnreadRow: true };
  }

  private runQuery(query: string): Promise<QueryResult> {
    return this.run([query, '--format=csv,noheader,nounits']);
  }

  private async run(args: readonly string[]): Promise<QueryResult> {
    const path = this.findProgram();
    if (path === undefined) return { output: '', error: `${this.options.nvidiaSmi} was not found` };
    const { output, failure, status, hasTimedOut } = await this.program.run([path, ...args]);
    if (failure === undefined) return { output };
    if (hasTimedOut) return { output, error: `nvidia-smi ${failure}: ${TIMEOUT_REMEDY}` };
    // If one GPU has failed, nvidia-smi exits with an error but still lists the others.
    const line = output.split('\n').find((text) => text.trim() !== '' && !ROW.test(text));
    const error = `nvidia-smi ${failure}${line ? `: ${toReasonLine(line)}` : ''}`;
    return { output, error, status };
  }

  private findProgram(): string | undefined {
    const { nvidiaSmi } = this.options;
    const directories = nvidiaSmi.includes('/') ? ['.'] : (process.env.PATH ?? '').split(':');
    return directories.map((directory) => resolve(directory, nvidiaSmi)).find(existsSync);
  }

  /** Lists the GPUs by their device nodes alone, which suffices to deny access to them. */
  private listUnidentifiedGpus(): Gpu[] {
    const { gpuDevices } = this.options;
    return (existsSync(gpuDevices) ? readdirSync(gpuDevices) : [])
      .filter((name) => /^nvidia\d+$/.test(name))
      .map((name, index) => ({ id: name, index, deviceNode: resolve(gpuDevices, name) }));
  }

  /** Returns undefined if the host has no such node. Access to that GPU then cannot be denied. */
  private findDeviceNode(name: string): string | undefined {
    const path = resolve(this.options.gpuDevices, name);
    return existsSync(path) ? path : undefined;
  }
}

function matchesGpu({ id, parentId = id, index }: Gpu, word: string): boolean {
  if (word.startsWith('MIG-')) return id.startsWith(word);
  return word.startsWith('GPU-') ? parentId.startsWith(word) : word === String(index);
}

/** Maps each UUID to the N of `/dev/nvidiaN`, which may differ from nvidia-smi's index. */
function readMinorNumbers(): ReadonlyMap<string, string> {
  const minors = new Map<string, string>();
  try {
    for (const bus of readdirSync(DRIVER)) {
      const text = readFileSync(join(DRIVER, bus, 'information'), 'latin1');
      const id = /^GPU UUID:\s*(\S+)/m.exec(text)?.[1];
      const minor = /^Device Minor:\s*(\d+)/m.exec(text)?.[1];
      if (id !== undefined && minor !== undefined) minors.set(id, minor);
    }
  } catch {
    // The driver's files are not visible. Fall back to the index, which usually equals the minor
    // number.
  }
  return minors;
}
