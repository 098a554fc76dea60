/** Installs programs that Debian lacks from conda-forge, into a cache. Nothing is added to PATH. */
import { execFile } from 'node:child_process';
import { existsSync, mkdirSync } from 'node:fs';
import { join } from 'node:path';
import { promisify } from 'node:util';
import { which } from '#supervisor/core/programs.ts';

const CACHE = join(import.meta.dirname, '../../node_modules/.cache/conda');
const versions = {
  apptainer: '1.4.5',
  caddy: '2.11.2',
  nomad: '1.11.3',
  podman: '5.8.2',
  'redis-server': '8.8.0',
  traefik: '3.7.1',
  mpirun: '5.0.11',
  kubectl: '1.34.3',
  torchrun: '2.14.1',
  uv: '0.12.21',
};
type Program = keyof typeof versions;
/** The packages of a program, if they are not named after it. */
const packages: Partial<Record<Program, string[]>> = {
  mpirun: ['openmpi'],
  kubectl: ['kubernetes-client', 'kubernetes-server'],
  // PyPI's torch needs gigabytes of CUDA libraries.
  torchrun: ['pytorch-cpu'],
};
/** Packages with versions of their own that are installed beside a program. */
const extraPackages: Partial<Record<Program, string[]>> = {
  torchrun: ['python=3.13', 'lightning==2.6.6'],
};

/** Installations share the installer's cache of packages, so they run one after another. */
let lastInstallation: Promise<unknown> = Promise.resolve();

const getPrefix = (name: Program) => join(CACHE, `${name}-${versions[name]}`);
const getPath = (name: Program) => join(getPrefix(name), 'bin', name);
const findInstaller = () => which('micromamba') ?? which('mamba') ?? which('conda');

/** Returns the remedy if the program is missing and cannot be installed. */
export function explainMissingProgram(name: Program): string | undefined {
  if (existsSync(getPath(name)) || findInstaller() !== undefined) return undefined;
  return `${name} ${versions[name]} is installed from conda-forge: put micromamba, mamba or conda on PATH, or copy the program to ${getPath(name)}`;
}

/** Returns the path of the pinned version. Throws if it cannot be installed. */
export async function ensureCondaProgram(name: Program): Promise<string> {
  if (existsSync(getPath(name))) return getPath(name);
  const installer = findInstaller();
  if (installer === undefined) throw new Error(explainMissingProgram(name));
  mkdirSync(CACHE, { recursive: true });
  const args = [
    ...['create', '--yes', '--quiet', '--prefix', getPrefix(name)],
    ...['--override-channels', '--channel', 'conda-forge'],
    ...(packages[name] ?? [name]).map((each) => `${each}==${versions[name]}`),
    ...(extraPackages[name] ?? []),
  ];
  const install = () => promisify(execFile)(installer, args);
  lastInstallation = lastInstallation.then(install, install);
  await lastInstallation;
  return getPath(name);
}
