/** Creates calls. What their requests have in common is checked once. */

import { createHash } from 'node:crypto';
import type { BundledDeps } from '#actors/client/system/bundled-framework.ts';
import type { Caller } from '#actors/shared/auth/caller.ts';
import { toStoredName } from '#protocol/auth/owned-names.ts';
import { MesozooError } from '#protocol/core/errors.ts';
import { limits } from '#protocol/core/limits.ts';
import type { TaskLifecycle } from '../lifecycle/task-lifecycle.ts';
import { buildCallId, buildCallRequest, type Call } from '../model/calls.ts';
import { createTaskChart } from '../model/chart.ts';
import { deriveTaskId, generateId } from '../model/identity.ts';
import { validateTimes } from '../model/request.ts';
import { createRun } from '../model/run.ts';
import type { Submission } from '../model/submission.ts';
import { validateDependencies } from '../store/dependencies.ts';
import type { FunctionStore } from '../store/function-store.ts';
import type { TaskStore } from '../store/task-store.ts';
import type { Admission } from './admission.ts';
import { findThrottleKey, toTemplate } from './call-templates.ts';
import type { Entrance } from './entrances.ts';

export interface CallSubmitterDeps extends Pick<BundledDeps, 'ports' | 'getCaller'> {
  readonly admission: Admission;
  readonly taskStore: TaskStore;
  readonly functions: FunctionStore;
  readonly lifecycle: TaskLifecycle;
  readonly storeLimit: { requireRoom(owner: string, usesReserve?: boolean): void };
  /** Returns the name of a service of this owner whose workers have yet to declare their functions. */
  readonly findStartingService: (owner: string) => string | undefined;
}

/** What one call has of its own. No task may have the key. */
export interface CallEntry {
  readonly input?: unknown;
  readonly idempotencyKey?: string | undefined;
}

const SUFFIX_DIGITS = 10;

export class CallSubmitter {
  private readonly deps: CallSubmitterDeps;
  private suffix: string | undefined;

  constructor(deps: CallSubmitterDeps) {
    this.deps = deps;
  }

  /**
   * Creates all calls with consecutive numbers, or none. They are committed together. The input and
   * key of the submission's request are ignored. Throws as `submitTask`, or NO_FUNCTION.
   */
  submit(
    entrance: Entrance,
    submission: Submission,
    entries: readonly CallEntry[],
    caller?: Caller,
    getSuffix: (inputs: readonly (string | undefined)[]) => string = () => this.getOwnSuffix(),
  ): Call[] {
    const { taskStore, lifecycle, ports } = this.deps;
    const { owner, trace, holdCause, usesReserve } = submission;
    const { template, inputs, throttleKeys, isWorkflow } = this.check(
      entrance,
      submission,
      entries,
      caller,
    );
    const first = taskStore.nextNumber();
    const suffix = getSuffix(inputs);
    const ids = entries.map(({ idempotencyKey: key }, index) =>
      key === undefined ? buildCallId(first + index, suffix) : deriveTaskId(key, owner),
    );
    lifecycle.leases.requireLive({ request: template });
    this.deps.storeLimit.requireRoom(owner, usesReserve);
    taskStore.liveLimit.requireRoomForCalls(owner, template, inputs, usesReserve);
    const atMs = ports.clock.wallMs();
    validateTimes(template, atMs);
    const isHeld = template.held === true || holdCause !== undefined;
    const chart = createTaskChart(template.retry.attempts, isHeld);
    return entries.map(({ idempotencyKey }, index) => {
      const task: Call = {
        id: ids[index]!,
        owner,
        order: first + index,
        submittedAtMs: atMs,
        request: buildCallRequest(template, idempotencyKey, throttleKeys[index]),
        call: {
          template,
          input: inputs[index],
          segment: undefined,
          storedLength: 0,
          endedLength: 0,
          continuesRequest: index > 0,
        },
        // A hold that the owner has asked for is not released with those of the cluster.
        holdCause: template.held ? undefined : holdCause,
        run: isWorkflow ? createRun() : undefined,
        trace,
        chart,
        attempts: 0,
        history: [],
        pins: 0,
        // V8 gives all calls one shape, and one allocation, if they have their usual fields at once.
        attempt: undefined,
        ends: undefined,
        endedAtMs: undefined,
        reason: undefined,
        message: undefined,
        exitCode: undefined,
        signal: undefined,
        killedAfterSeconds: undefined,
        memoryKill: undefined,
        heldBy: undefined,
        givenUp: undefined,
      };
      lifecycle.admit(task, { atMs });
      return task;
    });
  }

  /** Applies the checks that need no id, and changes nothing. */
  check(
    entrance: Entrance,
    submission: Submission,
    entries: readonly CallEntry[],
    caller?: Caller,
  ) {
    const { admission, taskStore, getCaller } = this.deps;
    admission.admit(entrance, submission, caller);
    const user = getCaller(submission.owner);
    const declared = this.findFunction(submission.request.function!, user);
    const template = toTemplate(submission.request, declared, user);
    const isWorkflow = declared.declaration.workflow !== undefined;
    const inputs = encodeInputs(entries, isWorkflow ? limits.runInputBytes : undefined);
    const throttleKeys = entries.map(({ input }) => findThrottleKey(declared, input));
    validateDependencies(taskStore, template);
    return { template, inputs, throttleKeys, isWorkflow };
  }

  private findFunction(reference: string, user: Caller) {
    const { functions, findStartingService } = this.deps;
    const isUnknown = !functions.all.has(toStoredName(reference, user.name));
    // An application's services start together, and one may call before its worker is up.
    const service = isUnknown ? findStartingService(user.name) : undefined;
    if (service === undefined) return functions.require(reference, user);
    throw new MesozooError(
      'UNAVAILABLE',
      `no worker has declared a function "${reference}" yet, but those of the service ${service} are starting: try again shortly`,
    );
  }

  private getOwnSuffix(): string {
    this.suffix ??= generateId('', this.deps.ports.random).slice(-SUFFIX_DIGITS);
    return this.suffix;
  }
}

/** Returns the suffix of the ids of a request's calls, by which a repetition finds them again. */
export function deriveSuffix(
  owner: string,
  key: string,
  inputs: readonly (string | undefined)[],
): string {
  const hash = createHash('sha256').update(`${owner}\0${key}\0${inputs.join('\0')}`);
  return hash.digest('hex').slice(0, SUFFIX_DIGITS);
}

/** Throws PAYLOAD_TOO_LARGE. */
export function encodeInputs(
  entries: readonly CallEntry[],
  bytesMax: number = limits.callInputBytes,
): (string | undefined)[] {
  let totalBytes = 0;
  return entries.map(({ input }) => {
    const json: string | undefined = JSON.stringify(input);
    const bytes = Buffer.byteLength(json ?? '');
    totalBytes += bytes;
    if (bytes > bytesMax)
      throw new MesozooError(
        'PAYLOAD_TOO_LARGE',
        `input: it has ${bytes} bytes as JSON, more than ${bytesMax}: store the data elsewhere, and pass its address`,
      );
    if (totalBytes > limits.callRequestInputBytes)
      throw new MesozooError(
        'PAYLOAD_TOO_LARGE',
        `calls: their inputs have more than ${limits.callRequestInputBytes} bytes as JSON: send fewer in one request`,
      );
    return json;
  });
}
