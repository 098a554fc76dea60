/** What operators set while everything runs: roles, the policy, agents out of use. One for each leadership. */

import type { PolicySetting } from '../../../protocol/cluster/role-api.ts';
import type { AclEntry } from '../../../protocol/znodes/operations.ts';
import type { TreeReader } from '../../client/tree-reader.ts';
import { NO_PLANTED_BUGS, type PlantedBugs } from '../../core/planted.ts';
import type { Logger } from '../../ports/actor.ts';
import type { WriteGroup } from '../../shared/scheduler/bundled.ts';
import type { Allocator } from '../scheduling/allocator/allocator.ts';
import type { Roles } from '../scheduling/roles/roles.ts';
import { Maintenance } from './maintenance.ts';
import { PolicyKeeper } from './policy-keeper.ts';
import { RoleKeeper } from './role-keeper.ts';

export interface OperatorsDeps {
  readonly roles: Roles;
  readonly allocator: Pick<Allocator, 'settingsChanged' | 'usePolicy' | 'waitingByRole'>;
  readonly log: Logger;
  /** Of the configuration: what the allocator was made with. */
  readonly policy: PolicySetting;
  readonly planted?: PlantedBugs;
}

export class Operators {
  readonly roles: RoleKeeper;
  readonly policy: PolicyKeeper;
  /** Agents: what follows from it is done by agent-keeper.ts. */
  readonly maintenance: Maintenance;
  private readonly planted: PlantedBugs;

  constructor({ roles, allocator, log, policy: first, planted }: OperatorsDeps) {
    this.planted = planted ?? NO_PLANTED_BUGS;
    this.policy = new PolicyKeeper({ roles, allocator, log, first });
    this.maintenance = new Maintenance(log);
    this.roles = new RoleKeeper({
      roles,
      allocator,
      log,
      policy: () => this.policy.present.policy,
    });
  }

  /** Among the first reads of a new leader. */
  recover(reader: Pick<TreeReader, 'get' | 'children'>): void {
    if (this.planted.has('operators-not-recovered')) return;
    this.policy.recover(reader);
    this.roles.recover(reader);
    this.maintenance.recover(reader);
  }

  /** The changes so far, as writes. */
  takeChanges(acl: AclEntry[]): readonly WriteGroup[] {
    return [
      ...this.policy.takeChanges(acl),
      ...this.roles.takeChanges(acl),
      ...this.maintenance.takeChanges(acl),
    ];
  }
}
