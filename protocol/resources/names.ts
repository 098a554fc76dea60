/** Resource names: the five standard ones, and custom ones. */
export type ScalarName = 'cpus' | 'mem' | 'disk' | 'gpus';
export const scalarNames: readonly ScalarName[] = ['cpus', 'mem', 'disk', 'gpus'];

export const standardNames: ReadonlySet<string> = new Set([...scalarNames, 'ports']);
const CUSTOM_NAME = /^[A-Za-z][A-Za-z0-9._-]{0,62}$/;

export function isCustomName(name: string): boolean {
  return (
    CUSTOM_NAME.test(name) &&
    !standardNames.has(name) &&
    !Object.hasOwn(misspellings, name) &&
    // Names such as `constructor` would collide with inherited properties.
    !(name in Object.prototype)
  );
}

/** Returns an error message, or undefined if the name is valid. */
export function validateResourceName(name: string): string | undefined {
  if (standardNames.has(name) || isCustomName(name)) return undefined;
  return `unknown resource ${JSON.stringify(name)}: ${explainInvalidName(name)}`;
}

/**
 * Common misspellings of the standard names. They are rejected, because a task that requests `cpu`
 * would wait forever.
 */
const misspellings: Readonly<Record<string, string>> = {
  cpu: 'cpus',
  core: 'cpus',
  cores: 'cpus',
  memory: 'mem',
  ram: 'mem',
  memMiB: 'mem',
  disks: 'disk',
  gpu: 'gpus',
  port: 'ports',
};

/**
 * Returns the standard name that a custom one was meant to be, as with `CPUs`, `num_gpus` or `mem_mb`.
 * Stored records and agents may have such names, so only what a user hands in is checked.
 */
export function findIntendedName(name: string): string | undefined {
  if (standardNames.has(name)) return undefined;
  const word = name
    .toLowerCase()
    .replace(/[._-]/g, '')
    .replace(/^(num|n|v(?=c))|(count|[kmgt]i?b)$/g, '');
  if (standardNames.has(word)) return word;
  return Object.hasOwn(misspellings, word) ? misspellings[word] : undefined;
}

export function explainInvalidName(name: string): string {
  const intended = findIntendedName(name);
  if (intended !== undefined) return `write ${JSON.stringify(intended)}`;
  return CUSTOM_NAME.test(name)
    ? 'the name is reserved'
    : 'resource names consist of letters, digits, ".", "_" and "-"';
}
