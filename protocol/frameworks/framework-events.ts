/** The events that the master sends to frameworks; framework-api.ts defines the calls. */

import type { MesosAttribute, MesosResource } from '../resources/mesos-resources.ts';
import type { CheckStatus } from '../tasks/check-results.ts';
import type { ContainerStatus } from '../tasks/spec/container-info.ts';
import type { TaskReason, TaskState } from '../tasks/task-states.ts';
import type { Used } from '../tasks/task-views.ts';
import type { StatusDetails } from './executor-api.ts';
import type { OperationStatus } from './operation-api.ts';

interface Value {
  readonly value: string;
}

export interface Offer {
  readonly id: Value;
  readonly framework_id: Value;
  readonly agent_id: Value;
  readonly hostname: string;
  readonly resources: readonly MesosResource[];
  readonly attributes: readonly MesosAttribute[];
  /** The framework's executors on this agent, whose resources are already allocated. */
  readonly executor_ids?: readonly Value[];
  readonly unavailability?: InverseOffer['unavailability'];
  /** The role to which the resources are offered. */
  readonly allocation_info: { readonly role: string };
  /** The requests that this offer satisfies, each with its share of the resources. */
  readonly requests?: readonly {
    readonly id: string;
    readonly resources: readonly MesosResource[];
    /** Always 0: only submitted tasks form gangs. */
    readonly rank: number;
  }[];
}

/** Asks a framework to vacate an agent whose host is scheduled for maintenance. */
export interface InverseOffer extends Pick<Offer, 'id' | 'framework_id' | 'agent_id'> {
  readonly unavailability: {
    readonly start: { readonly nanoseconds: number };
    readonly duration?: { readonly nanoseconds: number };
  };
}

export interface ExecutorMessage {
  readonly agent_id: Value;
  readonly executor_id: Value;
  /** In base64. */
  readonly data: string;
}

/** An agent was removed or, with `executor_id`, an executor has terminated. */
export interface Failure {
  readonly agent_id: Value;
  readonly executor_id?: Value;
  /** The status from waitpid(2): 256 × the exit code, or the signal number. */
  readonly status?: number;
}

export interface TaskStatus extends Readonly<StatusDetails> {
  readonly task_id: Value;
  readonly agent_id?: Value;
  readonly executor_id?: Value;
  readonly state: TaskState;
  readonly source: 'SOURCE_MASTER' | 'SOURCE_AGENT' | 'SOURCE_EXECUTOR';
  readonly reason?: TaskReason;
  readonly message?: string;
  /** 16 bytes in base64. A status with a uuid is resent until it is acknowledged. */
  readonly uuid?: string;
  /** Seconds since 1970. */
  readonly timestamp: number;
  /**
   * The health check result of a running task; also false for a task that was killed as unhealthy.
   */
  readonly healthy?: boolean;
  readonly check_status?: CheckStatus;
  /** Set once the agent has reported it. */
  readonly container_status?: ContainerStatus;
  /** Mesozoo extension: set when the process has exited. */
  readonly exit_code?: number;
  readonly signal?: string;
  /**
   * Mesozoo extension: the program is missing or not executable. `exit_code` is then the code that
   * a shell would return.
   */
  readonly not_executed?: boolean;
  /** A Mesozoo extension: the task failed while its host had a fault, or lacked memory. */
  readonly failed_with_host?: boolean;
  /** Mesozoo extensions: see `KillDetails` and `HealthView`. */
  readonly killed_after_seconds?: number;
  readonly memory_kill?: string;
  readonly check_timed_out?: boolean;
  readonly used?: Used | undefined;
  /** Mesozoo extension: the report of an ended task that has `keepsReport`. */
  readonly report?: string | undefined;
  /** Mesozoo extensions: see `Report`. */
  readonly report_truncated?: boolean | undefined;
  readonly report_altered?: boolean | undefined;
}

export interface MasterInfo {
  readonly id: string;
  readonly hostname: string;
  readonly port: number;
  readonly version: string;
}

export type FrameworkEvent = { readonly sequence?: number } & (
  | {
      readonly type: 'SUBSCRIBED';
      readonly subscribed: {
        readonly framework_id: Value;
        readonly heartbeat_interval_seconds: number;
        readonly master_info: MasterInfo;
      };
    }
  | { readonly type: 'OFFERS'; readonly offers: { readonly offers: readonly Offer[] } }
  | { readonly type: 'RESCIND'; readonly rescind: { readonly offer_id: Value } }
  | {
      readonly type: 'INVERSE_OFFERS';
      readonly inverse_offers: { readonly inverse_offers: readonly InverseOffer[] };
    }
  | {
      readonly type: 'RESCIND_INVERSE_OFFER';
      readonly rescind_inverse_offer: { readonly inverse_offer_id: Value };
    }
  | { readonly type: 'UPDATE'; readonly update: { readonly status: TaskStatus } }
  | {
      readonly type: 'UPDATE_OPERATION_STATUS';
      readonly update_operation_status: { readonly status: OperationStatus };
    }
  | { readonly type: 'FAILURE'; readonly failure: Failure }
  | { readonly type: 'MESSAGE'; readonly message: ExecutorMessage }
  /**
   * The subscription has ended. Do not resubscribe with this id until an operator has investigated.
   */
  | { readonly type: 'ERROR'; readonly error: { readonly message: string } }
  /**
   * Published with a reply subject. Any reply, even an empty one, shows that the framework is
   * alive.
   */
  | { readonly type: 'HEARTBEAT' }
);
