/** Lists the records that differ from a valid one in a single value, which is often of the right type. */

/** Values that are valid somewhere, so that they contradict the rest of the record or another one. */
const PLAUSIBLE: Readonly<Record<string, readonly unknown[]>> = {
  value: `blocked queued held retrying staging running killing requeueing unreachable finished
    forgotten pending available draining removing failed`.split(/\s+/),
  state: ['TASK_QUEUED', 'TASK_RUNNING', 'TASK_FINISHED', 'TASK_UNREACHABLE'],
};

export interface Contradiction {
  /** For example `chart.value = "killing"`. */
  readonly change: string;
  readonly data: Uint8Array;
}

export function listContradictions(data: Uint8Array): Contradiction[] {
  const root = JSON.parse(new TextDecoder().decode(data));
  const found: Contradiction[] = [];
  const visit = (parent: Record<string, unknown>, path: string) => {
    // The later items of a list are like the first.
    for (const [key, value] of Object.entries(parent).slice(
      0,
      Array.isArray(parent) ? 1 : undefined,
    )) {
      const isState = key === 'state' || path.endsWith('chart.');
      for (const other of (isState && PLAUSIBLE[key]) || listOthers(value)) {
        parent[key] = other;
        const change = `${path}${key} = ${JSON.stringify(other)}`;
        if (other !== value) found.push({ change, data: Buffer.from(JSON.stringify(root)) });
      }
      parent[key] = value;
      if (typeof value === 'object' && value !== null) visit(value as never, `${path}${key}.`);
    }
  };
  visit(root, '');
  return found;
}

function listOthers(value: unknown): readonly unknown[] {
  if (typeof value === 'boolean') return [!value];
  if (typeof value === 'number') return [undefined, -1, value === 0 ? 7 : 0, 1e15];
  if (typeof value === 'string') return [undefined, 7, '(/'];
  return Array.isArray(value) ? [undefined, [], [...value, ...value, null]] : [undefined, null, {}];
}
