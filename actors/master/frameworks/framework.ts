/** A framework as the leading master holds it. Its chart (machines/scheduling/framework.ts) owns where it stands. */

import type { frameworkMachine } from '../../../machines/scheduling/framework.ts';
import { LOCAL_USER } from '../../../protocol/auth/owners.ts';
import { MesozooError } from '../../../protocol/core/errors.ts';
import type { AgentId, FrameworkId, RequestId } from '../../../protocol/core/ids.ts';
import {
  type FrameworkEvent,
  type FrameworkInfo,
  rolesOf,
} from '../../../protocol/frameworks/framework-api.ts';
import type { OperationStatus } from '../../../protocol/frameworks/operation-api.ts';
import type { Lifecycle } from '../../core/lifecycle.ts';
import type { Launch } from '../launches/launch.ts';
import { Activity } from '../metrics/recent/activity.ts';
import type { WaitingRequest } from '../scheduling/allocator/contract.ts';
import type { Cause } from './causes.ts';
import type { EventStream } from './event-stream.ts';
import type { Filters } from './offers/filters.ts';
import type { Offer } from './offers/offers.ts';
import type { Wishes } from './offers/wishes.ts';

export class Framework {
  readonly id: FrameworkId;
  /** Lives in the process of the leading master. */
  readonly isBundled: boolean;
  /** Said by the door at its first subscription. The tasks of a bundled one have owners of their own. */
  readonly owner: string;
  info: FrameworkInfo;
  /** Wall time of the last subscription. */
  subscribedAtMs: number;
  /** Wall times of the first one, and of its end. */
  registeredAtMs: number | undefined;
  tornDownAtMs: number | undefined;
  readonly activity = new Activity();
  /** These two are replaced once, by those that a new leader inherits. */
  launches = new Map<string, Launch>();
  /** By agent and executor id, until they end. */
  executors = new Map<AgentId, Map<string, Launch>>();
  /** How many of them have ended, and wait for the acknowledgement of that. */
  endedLaunches = 0;
  readonly offers = new Set<Offer>();
  /** Since it last let one lapse, it has answered an offer of this leader. */
  answersOffers = false;
  /** Those of its offers that others may use meanwhile (lending.ts). */
  readonly lent = new Set<Offer>();
  /** Statuses that it has not acknowledged, by the id of the operation. */
  readonly operations = new Map<string, OperationStatus>();
  /** Of the present subscription. */
  wishes: Wishes | undefined;
  /** Those that wait for resources. */
  readonly requests = new Map<RequestId, WaitingRequest>();
  readonly filters: Filters;
  lifecycle!: Lifecycle<typeof frameworkMachine>;
  /** Of the present subscription. */
  stream: EventStream | undefined;
  /** Roles in which it wants no offers at the moment. */
  suppressed: ReadonlySet<string> = new Set();
  /** Roles in which it stands in line for anything. */
  readonly taking = new Set<string>();

  constructor(
    id: FrameworkId,
    owner: string,
    info: FrameworkInfo,
    isBundled: boolean,
    subscribedAtMs: number,
    filters: Filters,
  ) {
    this.id = id;
    this.owner = owner;
    this.info = info;
    this.isBundled = isBundled;
    this.subscribedAtMs = subscribedAtMs;
    this.filters = filters;
  }

  /** Nobody hears it while it is not subscribed: what must be heard is repeated then. */
  tell(event: FrameworkEvent, cause?: Cause): void {
    if (!this.lifecycle.matches('subscribed')) return;
    this.activity.told(event, this);
    this.stream?.deliver(event, cause);
  }

  /** Whether it takes offers at the moment. */
  get isActive(): boolean {
    return this.lifecycle.matches('subscribed.active');
  }

  /** Whether the tree has no task and no executor of it. */
  get isEmpty(): boolean {
    return this.launches.size === 0 && this.executors.size === 0;
  }

  get isTornDown(): boolean {
    return this.lifecycle.matches('tornDown');
  }

  hasCapability(name: string): boolean {
    return this.info.capabilities?.some(({ type }) => type === name) ?? false;
  }

  get roles(): readonly string[] {
    return rolesOf(this.info);
  }
}

/** Its record must fit a znode, however it is written there. */
const INFO_CHARACTERS_MAX = 64 * 1024;

export function sizeProblem(info: FrameworkInfo): MesozooError | undefined {
  if (JSON.stringify(info).length <= INFO_CHARACTERS_MAX) return undefined;
  const message = `the framework_info has more than ${INFO_CHARACTERS_MAX} characters`;
  return new MesozooError('PAYLOAD_TOO_LARGE', message);
}

/** As in Mesos: what its tasks rely on stays as it is. Throws BAD_REQUEST, PAYLOAD_TOO_LARGE. */
export function checkUpdate({ id, info }: Framework, update: FrameworkInfo): void {
  const refuse = (field: string, present: unknown) => {
    throw new MesozooError(
      'BAD_REQUEST',
      `the field "update_framework.framework_info.${field}" cannot change: it is ${JSON.stringify(present)}`,
    );
  };
  if (update.id !== undefined && update.id.value !== id) refuse('id.value', id);
  if (update.user !== info.user) refuse('user', info.user);
  if (update.principal !== info.principal) refuse('principal', info.principal ?? null);
  const checkpoint = info.checkpoint ?? false;
  if ((update.checkpoint ?? false) !== checkpoint) refuse('checkpoint', checkpoint);
  const problem = sizeProblem(update);
  if (problem !== undefined) throw problem;
}

/** Data of `/mesozoo/frameworks/<id>`. */
export interface FrameworkNode {
  /** Missing for `local`. */
  readonly owner?: string | undefined;
  readonly info: FrameworkInfo;
  readonly subscribedAtMs: number;
  readonly registeredAtMs?: number | undefined;
  readonly tornDownAtMs?: number | undefined;
  readonly operations?: readonly OperationStatus[];
  /** Its id can never subscribe again. */
  readonly tornDown?: boolean;
  /** All that it had launched has ended too: there is no znode for launches any more. */
  readonly over?: boolean;
}

/** `over`: all that it had launched has ended. */
export function encodeFramework(framework: Framework, over: boolean): Uint8Array {
  const node: FrameworkNode = {
    owner: framework.owner === LOCAL_USER ? undefined : framework.owner,
    info: framework.info,
    subscribedAtMs: framework.subscribedAtMs,
    registeredAtMs: framework.registeredAtMs,
    tornDownAtMs: framework.tornDownAtMs,
    ...(framework.operations.size > 0 && { operations: [...framework.operations.values()] }),
    ...(framework.isTornDown && { tornDown: true, over }),
  };
  return new TextEncoder().encode(JSON.stringify(node));
}

/** Throws SyntaxError for data that no master has written. */
export function decodeFramework(data: Uint8Array): FrameworkNode {
  const node = JSON.parse(new TextDecoder().decode(data)) as Partial<FrameworkNode>;
  if (node.info === undefined) throw new SyntaxError('the record of a framework has no info');
  return node as FrameworkNode;
}
