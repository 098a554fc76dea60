/** Finds the existing instances of GPUs in MIG mode. The formats are those of NVIDIA's MIG user guide. */
import { existsSync, readFileSync } from 'node:fs';
import { basename, dirname, join } from 'node:path';
import type { Gpu } from '#actors/agent/model/gpus.ts';

const MINORS_FILE = '/proc/driver/nvidia-caps/mig-minors';
const INSTANCE_LINE = /^\s*MIG +(\S+) +Device +(\d+): *\(UUID: (MIG-[\w/-]+)\)/gm;

/**
 * Replaces each GPU in MIG mode by its instances, because only those can compute. `run` returns the
 * output of `nvidia-smi`; that of an old driver matches nothing here.
 */
export async function expandMigInstances(
  gpus: readonly Gpu[],
  run: (...args: string[]) => Promise<string>,
  minorsFile = MINORS_FILE,
): Promise<Gpu[]> {
  const modes = await run('--query-gpu=uuid,mig.mode.current', '--format=csv,noheader,nounits');
  const sections = (await run('-L')).split(/^GPU /m);
  const minors = existsSync(minorsFile) ? readFileSync(minorsFile, 'latin1') : '';
  const devices: Gpu[] = [];
  for (const gpu of gpus) {
    const section = sections.find((text) => text.includes(`(UUID: ${gpu.id})`)) ?? '';
    const instances = [...section.matchAll(INSTANCE_LINE)];
    if (instances.length === 0) {
      if (!modes.includes(`${gpu.id}, Enabled`)) devices.push(gpu);
      continue;
    }
    const report = await run('-q', '-x', '-i', gpu.id);
    for (const [, model, number, id] of instances) {
      const capabilityNodes = findCapabilityNodes(gpu, number!, report, minors);
      devices.push({ ...gpu, id: id!, model, parentId: gpu.id, capabilityNodes });
    }
  }
  return devices;
}

/**
 * Returns the nodes of a MIG device's GPU instance and compute instance, or none. `report` is the GPU's
 * XML, and `minors` has lines such as `gpu0/gi1/ci0/access 13`.
 */
function findCapabilityNodes(
  { deviceNode }: Gpu,
  number: string,
  report: string,
  minors: string,
): string[] {
  const pattern = `<index>${number}</index>\\s*<gpu_instance_id>(\\d+)</\\w+>\\s*<compute_instance_id>(\\d+)`;
  const ids = new RegExp(pattern).exec(report);
  if (ids === null || deviceNode === undefined) return [];
  const gpuInstance = `${basename(deviceNode).replace('nvidia', 'gpu')}/gi${ids[1]}`;
  const nodes = [gpuInstance, `${gpuInstance}/ci${ids[2]}`].flatMap((name) => {
    const minor = new RegExp(`^${name}/access (\\d+)`, 'm').exec(minors)?.[1];
    return minor === undefined
      ? []
      : join(dirname(deviceNode), 'nvidia-caps', `nvidia-cap${minor}`);
  });
  return nodes.filter(existsSync).length === 2 ? nodes : [];
}
