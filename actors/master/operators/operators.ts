/**
 * The settings that operators change at run time: roles, the policy and agent maintenance. One
 * instance per leadership.
 */

import type { PolicySetting } from '#protocol/cluster/role-api.ts';
import type { AclEntry } from '#protocol/znodes/operations.ts';
import type { WriteGroup } from '../../client/system/bundled-framework.ts';
import type { RecordReader } from '../../client/tree-reader.ts';
import type { Allocator } from '../scheduling/allocator/allocator.ts';
import type { Roles } from '../scheduling/roles/roles.ts';
import type { MaintenanceStore } from '../state/maintenance.ts';
import { PolicyStore } from './policy-store.ts';
import { RoleStore, type RoleStoreDeps } from './role-store.ts';

export interface OperatorsDeps {
  readonly roles: Roles;
  readonly maintenance: MaintenanceStore;
  readonly allocator: Pick<Allocator, 'settingsChanged' | 'usePolicy' | 'fairShare' | 'queries'>;
  /** The configured policy, with which the allocator was created. */
  readonly policy: PolicySetting;
  readonly ledger?: { readonly loans: RoleStoreDeps['loans'] };
}

export class Operators {
  readonly roles: RoleStore;
  readonly policy: PolicyStore;
  /** The drain and gone records of agents; agent-controller.ts acts on them. */
  readonly maintenance: MaintenanceStore;

  constructor(deps: OperatorsDeps) {
    const { roles, maintenance, allocator, policy: first } = deps;
    this.policy = new PolicyStore({ roles, allocator, first });
    this.maintenance = maintenance;
    this.roles = new RoleStore({
      roles,
      allocator,
      loans: deps.ledger?.loans,
      policy: () => this.policy.current.policy,
    });
  }

  /** Loads the stored settings. Runs early in a new leader's recovery. */
  recover(reader: RecordReader): void {
    this.policy.recover(reader);
    this.roles.recover(reader);
    this.maintenance.recover(reader);
  }

  /** Returns the pending changes as znode writes. */
  takeChanges(acl: AclEntry[]): readonly WriteGroup[] {
    return [
      ...this.policy.takeChanges(acl),
      ...this.roles.takeChanges(acl),
      ...this.maintenance.takeChanges(acl),
    ];
  }
}
