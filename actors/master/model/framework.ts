/**
 * The leading master's record of a framework, and its znode format. Its state is owned by the chart
 * machines/scheduling/framework.ts.
 */

import type { frameworkMachine } from '#machines/scheduling/framework.ts';
import { LOCAL_USER } from '#protocol/auth/owners.ts';
import { decodeStored } from '#protocol/core/checks.ts';
import { MesozooError } from '#protocol/core/errors.ts';
import type { AgentId, FrameworkId, RequestId } from '#protocol/core/ids.ts';
import { type FrameworkInfo, getFrameworkRoles } from '#protocol/frameworks/framework-api.ts';
import type { FrameworkEvent } from '#protocol/frameworks/framework-events.ts';
import type { OperationStatus } from '#protocol/frameworks/operation-api.ts';
import { storedFramework } from '#protocol/znodes/stored-records.ts';
import type { Lifecycle } from '../../core/lifecycle.ts';
import type { PendingRequest } from '../scheduling/placement/request.ts';
import { Activity } from './activity.ts';
import type { Cause } from './causes.ts';
import type { EventStream } from './event-stream.ts';
import type { Launch } from './launch.ts';
import type { LaunchOwner } from './launch-owner.ts';
import type { Offer } from './offer.ts';
import type { OfferConstraintMatcher } from './offer-constraints.ts';
import type { Filters } from './offer-filters.ts';

export class Framework {
  readonly id: FrameworkId;
  /** Runs in the leading master's process, and has no stream. */
  isBundled = false;
  readonly launchOwner: LaunchOwner;
  /**
   * The authenticated user of its first subscription. Tasks of a bundled framework have their own
   * owners.
   */
  readonly owner: string;
  info: FrameworkInfo;
  /** Wall time of the last subscription. */
  subscribedAtMs: number;
  /** Wall times of the first subscription and of the teardown. */
  registeredAtMs: number | undefined;
  tornDownAtMs: number | undefined;
  readonly activity = new Activity();
  /** This map and `executors` are replaced once, during recovery. */
  launches = new Map<string, Launch>();
  /** Running executors, by agent and executor id. */
  executors = new Map<AgentId, Map<string, Launch>>();
  /** Number of launches whose terminal status is not acknowledged yet. */
  endedLaunches = 0;
  readonly offers = new Set<Offer>();
  /** The framework has answered an offer of this leader, and has not let one time out since. */
  answersOffers = false;
  /**
   * Its optimistic offers, whose resources are also offered to others
   * (offers/optimistic-offers.ts).
   */
  readonly optimisticOffers = new Set<Offer>();
  /** Unacknowledged operation statuses, by operation id. */
  readonly operations = new Map<string, OperationStatus>();
  /** Set by the current subscription. */
  offerConstraints: OfferConstraintMatcher | undefined;
  /** Pending resource requests. Those of the bundled framework are only in the allocator. */
  readonly requests = new Map<RequestId, PendingRequest>();
  readonly filters: Filters;
  lifecycle!: Lifecycle<typeof frameworkMachine>;
  /** The stream of the current subscription. */
  stream: EventStream | undefined;
  /** Roles in which offers are suppressed. */
  suppressed: ReadonlySet<string> = new Set();
  /** Roles in which it has an offer queue in the allocator. */
  readonly offerRoles = new Set<string>();

  constructor(
    id: FrameworkId,
    owner: string,
    info: FrameworkInfo,
    launchOwner: LaunchOwner,
    subscribedAtMs: number,
    filters: Filters,
  ) {
    this.id = id;
    this.owner = owner;
    this.info = info;
    this.launchOwner = launchOwner;
    this.subscribedAtMs = subscribedAtMs;
    this.filters = filters;
  }

  /**
   * Drops the event if the framework is not subscribed. Events that need reliable delivery are
   * resent on subscription.
   */
  send(event: FrameworkEvent, cause?: Cause): void {
    if (!this.lifecycle.matches('subscribed')) return;
    this.activity.recordEvent(event, this);
    this.stream?.deliver(event, cause);
  }

  /** Whether the framework currently receives offers. */
  get isActive(): boolean {
    return this.lifecycle.matches('subscribed.active');
  }

  /** Whether the framework has no tasks and no executors. */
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
    return getFrameworkRoles(this.info);
  }
}

/** The framework's record must fit in a znode in any encoding. */
const INFO_CHARACTERS_MAX = 64 * 1024;

export function validateInfoSize(info: FrameworkInfo): MesozooError | undefined {
  if (JSON.stringify(info).length <= INFO_CHARACTERS_MAX) return undefined;
  const message = `the framework_info has more than ${INFO_CHARACTERS_MAX} characters`;
  return new MesozooError('PAYLOAD_TOO_LARGE', message);
}

/**
 * As in Mesos, the fields that running tasks depend on cannot change. Throws BAD_REQUEST,
 * PAYLOAD_TOO_LARGE.
 */
export function validateInfoUpdate({ id, info }: Framework, update: FrameworkInfo): void {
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
  const error = validateInfoSize(update);
  if (error !== undefined) throw error;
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
  /** The id can never subscribe again. */
  readonly tornDown?: boolean;
  /** All its launches have ended too, and their parent znode is deleted. */
  readonly isCompleted?: boolean;
}

/** `isCompleted` says that all its launches have ended. */
export function encodeFramework(framework: Framework, isCompleted: boolean): Uint8Array {
  const node: FrameworkNode = {
    owner: framework.owner === LOCAL_USER ? undefined : framework.owner,
    info: framework.info,
    subscribedAtMs: framework.subscribedAtMs,
    registeredAtMs: framework.registeredAtMs,
    tornDownAtMs: framework.tornDownAtMs,
    ...(framework.operations.size > 0 && { operations: [...framework.operations.values()] }),
    ...(framework.isTornDown && { tornDown: true, isCompleted }),
  };
  return new TextEncoder().encode(JSON.stringify(node));
}

/** Throws SyntaxError or BAD_REQUEST for malformed data. */
export function decodeFramework(data: Uint8Array): FrameworkNode {
  return decodeStored(data, storedFramework);
}

/** Qualifies a framework's request id. Those of bundled frameworks are already unique and contain no slash. */
export function qualifyRequestId(framework: Framework, id: string): RequestId {
  return (framework.isBundled ? id : `${framework.id}/${id}`) as RequestId;
}

/** Returns the id under which an external framework made the request. */
export function getRequestName(framework: Framework, id: RequestId): string {
  return id.slice(framework.id.length + 1);
}
