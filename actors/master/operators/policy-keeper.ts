/** The policy as operators choose it. The tree holds it; the configuration gives only the first one. */

import { type PolicySetting, policyRequests } from '../../../protocol/cluster/role-api.ts';
import type { AclEntry } from '../../../protocol/znodes/operations.ts';
import { treePaths } from '../../../protocol/znodes/paths.ts';
import type { TreeReader } from '../../client/tree-reader.ts';
import type { Logger } from '../../ports/actor.ts';
import type { WriteGroup } from '../../shared/scheduler/bundled.ts';
import type { Allocator } from '../scheduling/allocator/allocator.ts';
import { policies } from '../scheduling/policies/policies.ts';
import type { Roles } from '../scheduling/roles/roles.ts';

export interface PolicyKeeperDeps {
  readonly roles: Roles;
  readonly allocator: Pick<Allocator, 'usePolicy'>;
  readonly log: Logger;
  /** What the allocator was made with. */
  readonly first: PolicySetting;
}

export class PolicyKeeper {
  private readonly deps: PolicyKeeperDeps;
  private setting: PolicySetting;
  private isInTree = false;
  private isDirty = false;

  constructor(deps: PolicyKeeperDeps) {
    this.deps = deps;
    this.setting = deps.first;
  }

  get present(): PolicySetting {
    return this.setting;
  }

  /** What runs, waits and is offered stays as it is. */
  set(setting: PolicySetting): PolicySetting {
    this.use(setting);
    this.isDirty = true;
    return setting;
  }

  /** Asks for what a former leader has left. Where there is nothing, the first one is written. */
  recover(reader: Pick<TreeReader, 'get'>): void {
    reader.get(treePaths.policy, (data) => {
      this.isInTree = data !== undefined;
      this.isDirty = data === undefined;
      if (data !== undefined) this.recoverFrom(data);
    });
  }

  takeChanges(acl: AclEntry[]): readonly WriteGroup[] {
    if (!this.isDirty) return [];
    this.isDirty = false;
    const path = treePaths.policy;
    const data = JSON.stringify(this.setting);
    if (this.isInTree) return [[{ op: 'set', path, data }]];
    this.isInTree = true;
    return [[{ op: 'create', path, data, acl }]];
  }

  private use(setting: PolicySetting): void {
    const { policy, strict } = setting;
    const { roles, allocator } = this.deps;
    // The same again would forget who was passed how often.
    if (policy !== this.setting.policy || strict !== this.setting.strict)
      allocator.usePolicy(policies[policy]({ roles, isStrict: strict }));
    this.setting = setting;
  }

  /** No master writes what is not readable: somebody with the system's secret did. It stays where it is. */
  private recoverFrom(data: Uint8Array): void {
    try {
      this.use(policyRequests.set.parse(JSON.parse(new TextDecoder().decode(data))));
    } catch (error) {
      this.deps.log.error('the policy in the tree is not readable', { error: String(error) });
    }
  }
}
