/**
 * Computes the transitions of a user's machine in a worker. It keeps nothing between two, and runs
 * no effect: it lists the steps and timers that the run awaits afterwards, for the master.
 *
 * XState's own persistence is not used, because it loses `after` and starts invoked actors again.
 */

import {
  type AnyActorScope,
  type AnyMachineSnapshot,
  type AnyStateMachine,
  type AnyStateNode,
  createEmptyActor,
} from 'xstate';
import { limits } from '#protocol/core/limits.ts';
import { toExactJson } from '#protocol/tasks/calls/exact-json.ts';
import { migratePoint } from '#protocol/workflows/migration.ts';
import {
  type RunSnapshot,
  type TransitionRequest,
  type TransitionResult,
  type Trigger,
  UNHANDLED_STEP_ERROR,
  type WorkflowEvent,
} from '#protocol/workflows/transitions.ts';
import { findStepBuilder, type WorkflowDefinition } from './definition.ts';
import { describeUndurableAction, findUndurable, UNDURABLE_ACTOR } from './durability.ts';
import { getPath, listActive, MachineIndex, toStateValue } from './machine-index.ts';

/** An action that XState has resolved, and not run. These are the parameters of its built-in ones. */
interface Effect {
  readonly type: string;
  readonly params: {
    readonly id?: string;
    readonly sendId?: string;
    readonly actorRef?: { readonly logic: unknown };
    readonly input?: unknown;
    readonly event?: WorkflowEvent;
    readonly delay?: unknown;
    readonly label?: string;
    readonly value?: unknown;
  };
}

type Step = TransitionResult['steps'][number];
type Timer = TransitionResult['timers'][number];

/** The names of delayed `raise`s: this, the `id`, and a unique part. No state has such a path. */
const RAISE_PREFIX = '.raise ';

/** Marks the child that stands for a step which an earlier transition has begun. */
const BEGUN_EARLIER = Symbol('begun earlier');

export class WorkflowEngine {
  readonly index: MachineIndex;
  private readonly machine: AnyStateMachine;
  private readonly migrate: Readonly<Record<string, string>>;
  private readonly print: (...values: unknown[]) => void;
  /** The parent of the invoked actors, none of which is ever started. */
  private readonly self = createEmptyActor();

  /** `print` gets the arguments of `log` actions. */
  constructor({ machine, migrate = {} }: WorkflowDefinition, print: WorkflowEngine['print']) {
    this.machine = machine;
    this.migrate = migrate;
    this.print = print;
    this.index = new MachineIndex(machine);
  }

  /** Returns why the workflow cannot run, if there is a reason. */
  findFault(): string | undefined {
    const [from, to] = Object.entries(this.migrate).find(([, to]) => !this.index.has(to)) ?? [];
    return from === undefined
      ? findUndurable(this.machine, this.index)
      : `"migrate" maps "${from}" to "${to}", which the machine lacks: correct it`;
  }

  /** Throws what a guard or an `assign` throws, or an error that names what is not durable. */
  transition(request: TransitionRequest): TransitionResult {
    const effects: Effect[] = [];
    const { after, isTaken } = this.applyTrigger(request, this.createScope(effects));
    if (after.status === 'error') throw after.error;
    for (const effect of effects) this.checkEffect(effect);
    checkChildren(after, effects);
    toExactJson(after.context, 'context', limits.runStateBytes);
    const isDone = after.status === 'done';
    const active = listActive(this.machine.root, after.value);
    const awaiting = isDone ? [] : active;
    const steps = this.listSteps(request, after, awaiting, effects);
    const afters = this.listAfters(request, awaiting, effects);
    const snapshot = toRunSnapshot(after, active);
    const remembered = Object.values(snapshot.history ?? {}).flat();
    const names = [...steps, ...afters].map(({ name }) => name);
    return {
      isTaken,
      snapshot,
      points: [...new Set([...snapshot.states, ...remembered, ...names])],
      steps,
      timers: isDone ? [] : this.listTimers(request, afters, effects),
      ...(isDone && { isDone, output: after.output }),
    };
  }

  private applyTrigger({ trigger, snapshot, steps }: TransitionRequest, scope: AnyActorScope) {
    const { machine } = this;
    if (trigger.kind === 'start')
      return { after: machine.getInitialSnapshot(scope, trigger.input), isTaken: true };
    const before = this.restore(snapshot!);
    // With these, a `stopChild` of a step leaves a trace.
    for (const { id } of steps.map((name) => this.find(this.index.steps, name)))
      before.children[id] = { id, [BEGUN_EARLIER]: true };
    if (trigger.kind === 'none') return { after: before, isTaken: false };
    const event = this.toEvent(trigger);
    if (before.can(event))
      return { after: machine.transition(before, event, scope), isTaken: true };
    // `can` is false too for a handler without a target or an action, which accepts the error.
    if (trigger.kind === 'error' && machine.transition(before, event, scope).status === 'error') {
      const { name, message } = trigger.error;
      const text = `the step "${trigger.name}" has failed, and has no onError: ${name}: ${message}`;
      throw Object.assign(new Error(text), { name: UNHANDLED_STEP_ERROR });
    }
    return { after: before, isTaken: false };
  }

  private createScope(effects: Effect[]): AnyActorScope {
    const { self } = this;
    const ignore = () => undefined;
    return {
      ...{ self, id: self.id, sessionId: self.sessionId, system: self.system },
      ...{ logger: ignore, defer: ignore, emit: ignore, stopChild: ignore },
      actionExecutor: ({ type, params = {} }) => void effects.push({ type, params } as Effect),
    };
  }

  private restore({ states, context, history = {} }: RunSnapshot): AnyMachineSnapshot {
    const findNodes = (paths: readonly string[]) =>
      paths.map((path) => this.find(this.index.nodes, path));
    const historyValue: Record<string, AnyStateNode[]> = {};
    for (const [path, remembered] of Object.entries(history)) {
      const node = this.index.nodes.get(this.toCurrent(path));
      if (node !== undefined) historyValue[node.id] = findNodes(remembered);
    }
    const value = toStateValue(findNodes(states));
    return this.machine.resolveState({ value, context, historyValue });
  }

  private toEvent(trigger: Exclude<Trigger, { kind: 'start' | 'none' }>): WorkflowEvent {
    if (trigger.kind === 'event') return trigger.event;
    if (trigger.kind === 'timer')
      return trigger.event ?? { type: this.find(this.index.timers, trigger.name).id };
    const actorId = this.find(this.index.steps, trigger.name).id;
    const outcome = trigger.kind === 'done' ? { output: trigger.output } : { error: trigger.error };
    return { type: `xstate.${trigger.kind}.actor.${actorId}`, actorId, ...outcome };
  }

  private toCurrent(point: string): string {
    return migratePoint(point, this.migrate, (one) => this.index.has(one));
  }

  private find<Found>(table: ReadonlyMap<string, Found>, point: string): Found {
    const found = table.get(this.toCurrent(point));
    if (found !== undefined) return found;
    throw new Error(
      `the run waits in "${point}", which this version of the machine lacks: map it with "migrate"`,
    );
  }

  /** Maps today's names of what the run awaits to the stored ones. */
  private mapKept(table: ReadonlyMap<string, { name: string }>, stored: readonly string[]) {
    return new Map(stored.map((name) => [this.find(table, name).name, name]));
  }

  private checkEffect({ type, params }: Effect): void {
    if (type === 'xstate.log') this.print(...(params.label ? [params.label] : []), params.value);
    else if (!/^xstate\.(raise|cancel|spawnChild|stopChild)$/.test(type))
      throw new Error(describeUndurableAction(type));
    const isInvoked = () =>
      findStepBuilder(params.actorRef?.logic) !== undefined &&
      this.index.steps.values().some(({ id }) => id === params.id);
    if (type === 'xstate.spawnChild' && !isInvoked())
      throw new Error(`the spawned actor ${UNDURABLE_ACTOR}`);
    const { delay = 0 } = type === 'xstate.raise' ? params : {};
    if (!Number.isFinite(delay))
      throw new Error(`the delay of "${params.event!.type}" is ${delay}: give milliseconds`);
  }

  /** A state that was entered has begun its steps again. One that was left at once has not. */
  private listSteps(
    request: TransitionRequest,
    { children }: AnyMachineSnapshot,
    active: AnyStateNode[],
    effects: Effect[],
  ) {
    const kept = this.mapKept(this.index.steps, request.steps);
    return this.index.listAwaited(active, 'steps').flatMap(({ name, id }): Step[] => {
      const spawn = effects.findLast(
        (one) => one.type === 'xstate.spawnChild' && one.params.id === id,
      );
      if (spawn === undefined && !kept.has(name)) return [];
      if (children[id] === undefined)
        throw new Error(`the step "${name}" was stopped by stopChild: leave its state instead`);
      if (spawn === undefined) return [{ name, continues: kept.get(name) }];
      const { actorRef, input } = spawn.params;
      return [{ name, request: findStepBuilder(actorRef!.logic)!(input) }];
    });
  }

  private listAfters(request: TransitionRequest, active: AnyStateNode[], effects: Effect[]) {
    const stored = request.timers.filter((name) => !name.startsWith(RAISE_PREFIX));
    const kept = this.mapKept(this.index.timers, stored);
    return this.index.listAwaited(active, 'timers').flatMap(({ name, id }): PlacedTimer[] => {
      const position = effects.findLastIndex(({ params }) => (params.sendId ?? params.id) === id);
      const last = effects[position];
      if (last === undefined)
        return kept.has(name) ? [{ name, continues: kept.get(name), position }] : [];
      return last.type === 'xstate.raise' ? [{ name, delayMs: toDelayMs(last), position }] : [];
    });
  }

  /** Adds the delayed `raise`s. Timers with the same deadline fire in the order of their actions. */
  private listTimers(
    request: TransitionRequest,
    afters: PlacedTimer[],
    effects: Effect[],
  ): Timer[] {
    let raises = request.timers
      .filter((name) => name.startsWith(RAISE_PREFIX))
      .map((name): PlacedTimer => ({ name, continues: name, position: -1 }));
    const getId = ({ name }: Timer) => name.slice(RAISE_PREFIX.length, name.lastIndexOf(' '));
    for (const [position, effect] of effects.entries()) {
      const { id = '', sendId, delay, event } = effect.params;
      if (effect.type === 'xstate.cancel') raises = raises.filter((one) => getId(one) !== sendId);
      if (effect.type !== 'xstate.raise' || delay === undefined) continue;
      if (id.startsWith('xstate.after.')) continue;
      const name = `${RAISE_PREFIX}${id} ${request.serial}/${position}`;
      raises.push({ name, delayMs: toDelayMs(effect), event, position });
    }
    const all = [...afters, ...raises].sort((a, b) => a.position - b.position);
    return all.map(({ position, ...timer }) => timer);
  }
}

/** `position` is that of the effect that has set it, or -1 if an earlier transition has. */
type PlacedTimer = Timer & { readonly position: number };

/** The `spawn` of an `assign`, or of the initial context, is no action, and shows only as a child. */
function checkChildren({ children }: AnyMachineSnapshot, effects: readonly Effect[]): void {
  for (const child of Object.values<object>(children))
    if (!(BEGUN_EARLIER in child || effects.some(({ params }) => params.actorRef === child)))
      throw new Error(`the spawned actor ${UNDURABLE_ACTOR}`);
}

/** As with `setTimeout`, a time in the past means now. */
function toDelayMs({ params }: Effect): number {
  return Math.max(0, params.delay as number);
}

function toRunSnapshot(after: AnyMachineSnapshot, active: readonly AnyStateNode[]): RunSnapshot {
  const states = active.filter((node) => !active.some(({ parent }) => parent === node));
  const history = Object.entries<AnyStateNode[]>(after.historyValue ?? {}).map(
    ([id, nodes]) => [getPath(after.machine.getStateNodeById(id)), nodes.map(getPath)] as const,
  );
  return {
    states: states.map(getPath),
    context: after.context,
    ...(history.length > 0 && { history: Object.fromEntries(history) }),
  };
}
