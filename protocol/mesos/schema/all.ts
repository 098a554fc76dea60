/**
 * All messages and enums of the Mesos 1.11 v1 API, keyed by name without the `mesos.v1.` prefix.
 * Each message maps field names to `FieldRow`s, in the order in which Mesos writes them as JSON.
 */
import * as agent from './agent.ts';
import * as basics from './basics.ts';
import * as cluster from './cluster.ts';
import * as containers from './containers.ts';
import * as executor from './executor.ts';
import * as master from './master.ts';
import * as resources from './resources.ts';
import * as scheduler from './scheduler.ts';
import * as statistics from './statistics.ts';
import * as tasks from './tasks.ts';

/** The keys of a `map` are strings. At most one `oneof` field of a message is set. */
export type FieldRule = 'optional' | 'required' | 'repeated' | 'map' | 'oneof';

/**
 * The rule defaults to optional. A default value is listed only if Mesos serializes it, which
 * excludes the deprecated `role`.
 */
export type FieldRow = readonly [
  number: number,
  type: string,
  rule?: FieldRule,
  defaultValue?: string | number | boolean,
];

export const messages = {
  ...agent.messages,
  ...basics.messages,
  ...cluster.messages,
  ...containers.messages,
  ...executor.messages,
  ...master.messages,
  ...resources.messages,
  ...scheduler.messages,
  ...statistics.messages,
  ...tasks.messages,
} satisfies Record<string, Record<string, FieldRow>>;

export const enums = {
  ...agent.enums,
  ...basics.enums,
  ...cluster.enums,
  ...containers.enums,
  ...executor.enums,
  ...master.enums,
  ...resources.enums,
  ...scheduler.enums,
  ...statistics.enums,
  ...tasks.enums,
};
