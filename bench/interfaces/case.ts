/** What a case is, and how one is written for each interface. */
import assert from 'node:assert/strict';
import type { ClientCost, Clients, Interface, Libraries } from './clients.ts';
import { forEachPipelined, type Unit } from './floors.ts';
import type { Inputs } from './inputs.ts';

/** Matches each of `Inputs.names`, for grep. */
export const NAME = '[a-z]-[0-9]';

export interface Case {
  readonly via: Interface;
  readonly name: string;
  /** The floor of one item. A case whose unit is not `row` or `nothing` changes the cluster. */
  readonly unit: Unit;
  readonly run: (clients: Clients) => Promise<ClientCost>;
}

export interface Scenario {
  /** The usual number of items. */
  readonly size: number;
  /** If set, no case needs an earlier one, unless it only reads. */
  readonly isIndependent?: true;
  /** Runs before the first case, and is not measured. */
  readonly prepare?: (clients: Clients) => Promise<unknown>;
  readonly cases: readonly Case[];
}

const script =
  (via: Interface, language: 'shell' | 'python') =>
  (name: string, unit: Unit, text: string, draw?: (inputs: Inputs) => unknown): Case => ({
    via,
    name,
    unit,
    run: (clients) => clients[language](text, draw?.(clients.inputs)),
  });
export const command = script('command', 'shell');
export const slurm = script('slurm', 'shell');
export const python = script('python', 'python');

export type Call = (libraries: Libraries, inputs: Inputs) => Promise<unknown>;
const library =
  (via: Interface) =>
  (name: string, unit: Unit, call: Call): Case => ({
    via,
    name,
    unit,
    run: (clients) => clients.call((libraries) => call(libraries, clients.inputs)),
  });
export const nats = library('nats');
export const javascript = library('javascript');

/** One request for each item. */
export const requests = (endpoint: string, draw: (name: string, inputs: Inputs) => object) =>
  nats(endpoint, 'write', ({ ask }, inputs) =>
    forEachPipelined(inputs.names, (name) => ask(endpoint, draw(name, inputs))),
  );

export const web = (route: string, text = /[a-z]-\d+/): Case => ({
  via: 'web',
  name: route,
  unit: 'nothing',
  run: (clients) => clients.browse(route, text),
});

export function assertFinished(ends: readonly { state: string }[], { names }: Inputs): void {
  assert.equal(ends.filter(({ state }) => state === 'TASK_FINISHED').length, names.length);
}

export async function assertListed(
  items: AsyncIterable<unknown>,
  { names }: Inputs,
): Promise<void> {
  let count = 0;
  for await (const _ of items) if (++count === names.length) return;
  assert.fail(`only ${count} items are listed`);
}
