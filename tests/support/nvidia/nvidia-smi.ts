/**
 * A stand-in for `nvidia-smi`, whose GPUs a test can change at any time. It answers `--query-gpu`,
 * `--query-compute-apps`, `-L` and the MIG part of `-q -x`. Formats and exit codes follow NVIDIA's
 * manual and MIG guide; they were not compared with a real GPU.
 */
import { createHash } from 'node:crypto';
import { mkdirSync, renameSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { fileURLToPath } from 'node:url';

export const A100 = 'NVIDIA A100-SXM4-80GB';
const MEMORY_MIB = 81920;

export interface StandInGpu {
  /** Default: `A100`. */
  readonly model?: string;
  /** Enables MIG mode, with one instance for each profile, such as `1g.10gb`. */
  readonly mig?: readonly string[];
  /** An error replaces the GPU's row, and the exit code is 15. The others keep their indices. */
  readonly isLost?: boolean;
  /** The GPU is not listed, and the indices of the later ones shift. */
  readonly isAbsent?: boolean;
  readonly loadPercent?: number;
  readonly usedMiB?: number;
  readonly processes?: readonly { readonly pid: number; readonly usedMiB?: number }[];
  /** Sets any field of `--query-gpu`. A field without a value prints `[N/A]`. */
  readonly fields?: Readonly<Record<string, string>>;
}

export interface StandInState {
  readonly gpus: readonly StandInGpu[];
  readonly hangs?: boolean;
  /** Every call exits with 9. */
  readonly hasNoDriver?: boolean;
  /** A query for one of these exits with 2, as with an old driver. */
  readonly unknownFields?: readonly string[];
}

export class StandInNvidiaSmi {
  /** The program, for `--nvidia-smi` or MESOZOO_NVIDIA_SMI. */
  readonly path: string;

  /** Creates `directory`, and in it `nvidia-smi` and its state. */
  constructor(directory: string, state: StandInState) {
    mkdirSync(directory, { recursive: true });
    this.path = join(directory, 'nvidia-smi');
    const script = fileURLToPath(new URL('nvidia-smi.pl', import.meta.url));
    writeFileSync(this.path, `#!/bin/sh\nexec perl '${script}' '${this.path}.state' "$@"\n`, {
      mode: 0o755,
    });
    this.set(state);
  }

  /** Replaces the state atomically. */
  set({ gpus, ...host }: StandInState): void {
    const lines = [...gpus.entries()]
      .filter(([, gpu]) => !gpu.isAbsent)
      .flatMap(([position, gpu], index) => this.formatGpu(gpu, position, index));
    writeFileSync(`${this.path}.new`, formatLine('host', host) + lines.join(''));
    renameSync(`${this.path}.new`, `${this.path}.state`);
  }

  /** Returns the UUID of the GPU at a position of `gpus`, or of one of its MIG instances. */
  getUuid(position: number, instance?: number): string {
    const hex = createHash('md5').update(`${this.path} ${position} ${instance}`).digest('hex');
    const uuid = hex.replace(/^(.{8})(.{4})(.{4})(.{4})/, '$1-$2-$3-$4-');
    return `${instance === undefined ? 'GPU' : 'MIG'}-${uuid}`;
  }

  private formatGpu(gpu: StandInGpu, position: number, index: number): string[] {
    const { model = A100, mig, isLost, loadPercent = 0, usedMiB = 0, processes = [] } = gpu;
    return [
      formatLine('gpu', {
        index,
        isLost,
        uuid: this.getUuid(position),
        name: model,
        'pci.bus_id': `00000000:${10 + position}:00.0`,
        'mig.mode.current': mig ? 'Enabled' : 'Disabled',
        'utilization.gpu': mig ? undefined : loadPercent,
        'memory.total': MEMORY_MIB,
        'memory.used': usedMiB,
        'memory.free': MEMORY_MIB - usedMiB,
        ...gpu.fields,
      }),
      ...(mig ?? []).map((profile, instance) =>
        formatLine('mig', { profile, index: instance, uuid: this.getUuid(position, instance) }),
      ),
      ...processes.map((each) => formatLine('app', { pid: each.pid, used_memory: each.usedMiB })),
    ];
  }
}

function formatLine(kind: string, fields: object): string {
  const pairs = Object.entries(fields)
    .filter(([, value]) => value !== undefined && value !== false)
    .map(([name, value]) => `${name}=${value}`);
  return `${[kind, ...pairs].join('\t')}\n`;
}
