/**
 * Parses an XState machine configuration, as `@statelyai/inspect` sends it. Normalizes XState's
 * shorthands and resolves targets to paths. In the JSON, functions appear as `{type: name}`.
 */
import {
  formatEventType,
  type StateDefinition,
  type TransitionDefinition,
} from '../model/machine-definition.ts';

type OneOrMany<T> = T | readonly T[];
type Named = string | { readonly type?: string } | null;

interface TransitionConfig {
  readonly target?: OneOrMany<string>;
  readonly guard?: Named;
  readonly actions?: OneOrMany<Named>;
}
type Transitions = OneOrMany<string | TransitionConfig> | null;

interface InvokeConfig {
  readonly src?: Named;
  readonly id?: string;
  readonly onDone?: Transitions;
  readonly onError?: Transitions;
  readonly onSnapshot?: Transitions;
}

interface StateConfig {
  readonly id?: string;
  readonly type?: string;
  readonly history?: string | boolean;
  readonly initial?: string | { readonly target?: string };
  readonly states?: Readonly<Record<string, StateConfig>>;
  readonly on?: Readonly<Record<string, Transitions>>;
  readonly after?: Readonly<Record<string, Transitions>>;
  readonly always?: Transitions;
  readonly onDone?: Transitions;
  readonly invoke?: OneOrMany<InvokeConfig>;
  readonly entry?: OneOrMany<Named>;
  readonly exit?: OneOrMany<Named>;
  readonly tags?: OneOrMany<string>;
}

/** A state's configuration and its position in the tree. */
interface StateNode {
  readonly config: StateConfig;
  readonly key: string;
  readonly id: string;
  readonly path: string;
  readonly parent: StateNode | undefined;
}

/** A larger chart is illegible, and its layout takes minutes. */
const STATES_MAX = 500;

/** Throws an error for display if the configuration is invalid, or too large. */
export function readMachine(json: string): StateDefinition {
  const config = JSON.parse(json) as StateConfig | null;
  if (typeof config !== 'object' || config === null || !(config.states || config.on))
    throw new Error('the definition is not an XState machine configuration');
  const key = config.id ?? '(machine)';
  const root: StateNode = { config, key, id: key, path: '', parent: undefined };
  const pathsById = new Map<string, string>();
  collectIds(root, pathsById, { states: 0 });
  return readState(root, pathsById);
}

function readState(node: StateNode, pathsById: ReadonlyMap<string, string>): StateDefinition {
  const { config } = node;
  const children = getChildren(node);
  const initial = typeof config.initial === 'object' ? config.initial.target : config.initial;
  const type = getStateType(config);
  const first = type === 'compound' ? (initial?.replace(/^\./, '') ?? children[0]!.key) : undefined;
  return {
    key: node.key,
    path: node.path,
    type,
    initial: first === undefined ? undefined : targetPath(node, `.${first}`, pathsById),
    isDeepHistory: config.history === 'deep',
    states: children.map((child) => readState(child, pathsById)),
    transitions: readTransitions(node, pathsById),
    entry: names(config.entry),
    exit: names(config.exit),
    invokes: toArray(config.invoke).map((invoked) => readName(invoked.src ?? invoked.id ?? null)),
    tags: toArray(config.tags).map(String),
  };
}

function getStateType(config: StateConfig): StateDefinition['type'] {
  if (config.type === 'parallel' || config.type === 'final' || config.type === 'history')
    return config.type;
  if (config.history) return 'history';
  return Object.keys(config.states ?? {}).length > 0 ? 'compound' : 'atomic';
}

function readTransitions(
  node: StateNode,
  pathsById: ReadonlyMap<string, string>,
): readonly TransitionDefinition[] {
  const { config, id } = node;
  const read = (eventType: string, transitions: Transitions | undefined) =>
    // `EVENT: undefined` declares an event that is ignored.
    (transitions === null || transitions === undefined ? [{}] : toArray(transitions)).map((each) =>
      readTransition(node, eventType, each, pathsById),
    );
  const readOptional = (eventType: string, transitions: Transitions | undefined) =>
    transitions === null || transitions === undefined ? [] : read(eventType, transitions);
  return [
    ...Object.entries(config.on ?? {}).flatMap(([type, transitions]) => read(type, transitions)),
    ...readOptional(`xstate.done.state.${id}`, config.onDone),
    ...toArray(config.invoke).flatMap((invoked, index) => {
      const actor = invoked.id ?? `${index}.${id}`;
      // XState's default id means nothing to a reader.
      const name = invoked.id ?? readName(invoked.src ?? null);
      return [
        ...readOptional(`xstate.done.actor.${actor}`, invoked.onDone),
        ...readOptional(`xstate.error.actor.${actor}`, invoked.onError),
        ...readOptional(`xstate.snapshot.${actor}`, invoked.onSnapshot),
      ].map((each) => ({ ...each, event: each.event.replace(actor, () => name) }));
    }),
    ...Object.entries(config.after ?? {}).flatMap(([delay, transitions]) =>
      readOptional(`xstate.after.${delay}.${id}`, transitions),
    ),
    ...readOptional('', config.always),
  ];
}

function readTransition(
  node: StateNode,
  eventType: string,
  transition: string | TransitionConfig,
  pathsById: ReadonlyMap<string, string>,
): TransitionDefinition {
  const { target, guard, actions } =
    typeof transition === 'string' ? { target: transition } : transition;
  return {
    eventType,
    event: formatEventType(eventType),
    guard: guard === undefined ? undefined : readName(guard),
    actions: names(actions),
    targets: toArray(target).map((each) => targetPath(node, each, pathsById)),
  };
}

/** Resolves a target: `#id.child`, `.child` or a sibling. */
function targetPath(
  node: StateNode,
  target: string,
  pathsById: ReadonlyMap<string, string>,
): string {
  const found = target.startsWith('#')
    ? resolveId(target.slice(1), pathsById)
    : target.startsWith('.')
      ? join(node.path, target.slice(1))
      : join(node.parent?.path ?? '', target);
  if (found === undefined || ![...pathsById.values()].includes(found))
    throw new Error(`${node.path || node.key} has a transition to the unknown state ${target}`);
  return found;
}

function resolveId(id: string, pathsById: ReadonlyMap<string, string>): string | undefined {
  const whole = pathsById.get(id);
  if (whole !== undefined) return whole;
  const dot = id.indexOf('.');
  const above = pathsById.get(dot < 0 ? id : id.slice(0, dot));
  return above === undefined ? undefined : join(above, id.slice(dot + 1));
}

function collectIds(node: StateNode, into: Map<string, string>, count: { states: number }): void {
  if (count.states++ > STATES_MAX) throw new Error(`it has more than ${STATES_MAX} states`);
  into.set(node.id, node.path);
  for (const child of getChildren(node)) collectIds(child, into, count);
}

function getChildren(node: StateNode): readonly StateNode[] {
  return Object.entries(node.config.states ?? {}).map(([key, config]) => ({
    config,
    key,
    id: config.id ?? getDefaultId(node, key),
    path: join(node.path, key),
    parent: node,
  }));
}

/** Returns XState's default id: the machine id and all keys, regardless of the ids of ancestors. */
function getDefaultId(node: StateNode, key: string): string {
  let root = node;
  while (root.parent !== undefined) root = root.parent;
  return [root.id, node.path, key].filter(Boolean).join('.');
}

function toArray<T>(value: OneOrMany<T> | undefined): readonly T[] {
  if (value === undefined) return [];
  return Array.isArray(value) ? (value as readonly T[]) : [value as T];
}

const names = (actions: OneOrMany<Named> | undefined) => toArray(actions).map(readName);

function readName(named: Named): string {
  const name = typeof named === 'string' ? named : named?.type;
  return name?.replace(/^xstate\./, '') || 'inline';
}

const join = (path: string, key: string) => (path === '' ? key : `${path}.${key}`);
