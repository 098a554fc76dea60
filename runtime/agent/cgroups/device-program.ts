/**
 * cgroup v2 has no files for devices. Instead, the kernel asks the BPF programs of a process's
 * cgroup at each open(2) and mknod(2) of a device. This file assembles such a program, and
 * cgroups.pl attaches it. See docs/design/agents.md#devices.
 */
import { spawnSync } from 'node:child_process';
import { endianness } from 'node:os';
import { findProgram } from '../linux/programs.ts';
import { getKernelNumbers } from '../wrapper/kernel-numbers.ts';
import { findScript } from '../wrapper/launcher.ts';

export interface Device {
  readonly type: 'b' | 'c';
  readonly major: number;
  readonly minor: number;
}

/** Takes the place of a control file in `Settings`. Its value is the program. */
export const DEVICE_PROGRAM = 'devices.program';

interface Instruction {
  readonly opcode: number;
  readonly target?: number;
  readonly source?: number;
  /** Bytes for a load, instructions for a jump. */
  readonly offset?: number;
  readonly value?: number;
}

/** Linux: Documentation/bpf/standardization/instruction-set.rst. */
const OPCODES = { loadWord: 0x61, and: 0x57, jumpUnlessEqual: 0x55, move: 0xb7, exit: 0x95 };
const REGISTERS = { result: 0, request: 1, type: 2, major: 3, minor: 4 };
/** BPF_DEVCG_DEV_BLOCK and BPF_DEVCG_DEV_CHAR. */
const DEVICE_TYPES = { b: 1, c: 2 };

/** Returns, in hexadecimal, a program that denies all access to `denied` and allows the rest. */
export function buildDeviceProgram(denied: readonly Device[]): string {
  const instructions: Instruction[] = [
    // The request is a struct bpf_cgroup_dev_ctx. The high half of its first word is the access mode.
    load(REGISTERS.type, 0),
    { opcode: OPCODES.and, target: REGISTERS.type, value: 0xffff },
    load(REGISTERS.major, 4),
    load(REGISTERS.minor, 8),
    ...denied.flatMap(({ type, major, minor }) => [
      skipUnlessEqual(REGISTERS.type, DEVICE_TYPES[type], 4),
      skipUnlessEqual(REGISTERS.major, major, 3),
      skipUnlessEqual(REGISTERS.minor, minor, 2),
      ...exitWith(0),
    ]),
    ...exitWith(1),
  ];
  return Buffer.concat(instructions.map(encode)).toString('hex');
}

/**
 * Attaches `program` to the cgroup `directory` with the code that a wrapper uses. Blocks, so call it
 * only at startup. Throws an error with the reason and the remedy.
 */
export function attachDeviceProgram(directory: string, program: string): void {
  const numbers = getKernelNumbers().join().replaceAll('=', '=>');
  const script = `%NUMBER = (${numbers}); require shift; attach_device_program(@ARGV)`;
  const { status, stderr, error } = spawnSync(
    findProgram('perl'),
    ['-e', script, findScript('cgroups.pl'), directory, program],
    { encoding: 'utf8', env: {} },
  );
  if (status !== 0)
    throw new Error(
      process.getuid!() === 0
        ? (error?.message ?? stderr.trim())
        : 'with cgroup v2, only root can restrict devices: run the agent as root',
    );
}

function load(target: number, offset: number): Instruction {
  return { opcode: OPCODES.loadWord, target, source: REGISTERS.request, offset };
}

function skipUnlessEqual(target: number, value: number, skipped: number): Instruction {
  return { opcode: OPCODES.jumpUnlessEqual, target, value, offset: skipped };
}

function exitWith(value: number): Instruction[] {
  return [{ opcode: OPCODES.move, target: REGISTERS.result, value }, { opcode: OPCODES.exit }];
}

/** Returns a struct bpf_insn. The order of its two register fields follows the host's byte order. */
function encode({ opcode, target = 0, source = 0, offset = 0, value = 0 }: Instruction): Buffer {
  const isLittleEndian = endianness() === 'LE';
  const fields = new DataView(new ArrayBuffer(8));
  fields.setUint8(0, opcode);
  fields.setUint8(1, isLittleEndian ? (source << 4) | target : (target << 4) | source);
  fields.setInt16(2, offset, isLittleEndian);
  fields.setInt32(4, value, isLittleEndian);
  return Buffer.from(fields.buffer);
}
