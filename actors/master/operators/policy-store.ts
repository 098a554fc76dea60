/** Stores the scheduling policy in a znode. The configuration provides only its initial value. */

import { type PolicySetting, policyRequests } from '#protocol/cluster/role-api.ts';
import type { AclEntry } from '#protocol/znodes/operations.ts';
import { treePaths } from '#protocol/znodes/paths.ts';
import type { WriteGroup } from '../../client/system/bundled-framework.ts';
import type { RecordReader } from '../../client/tree-reader.ts';
import type { Allocator } from '../scheduling/allocator/allocator.ts';
import { policies } from '../scheduling/policies/policies.ts';
import type { Roles } from '../scheduling/roles/roles.ts';

export interface PolicyStoreDeps {
  readonly roles: Roles;
  readonly allocator: Pick<Allocator, 'usePolicy' | 'fairShare'>;
  /** The configured policy, with which the allocator was created. */
  readonly first: PolicySetting;
}

export class PolicyStore {
  private readonly deps: PolicyStoreDeps;
  private setting: PolicySetting;
  private isPersisted = false;
  private isDirty = false;

  constructor(deps: PolicyStoreDeps) {
    this.deps = deps;
    this.setting = deps.first;
  }

  get current(): PolicySetting {
    return this.setting;
  }

  /** Existing tasks, requests and offers are not affected. */
  set(setting: PolicySetting): PolicySetting {
    const { halfLifeSeconds = this.setting.halfLifeSeconds } = setting;
    this.apply({ ...setting, ...(halfLifeSeconds !== undefined && { halfLifeSeconds }) });
    this.isDirty = true;
    return this.setting;
  }

  /** Loads the stored policy. If there is none, the initial one will be written. */
  recover(reader: RecordReader): void {
    reader.get(treePaths.policy, (data) => {
      this.isPersisted = data !== undefined;
      this.isDirty = data === undefined;
      if (data !== undefined) this.recoverFrom(reader, data);
    });
  }

  takeChanges(acl: AclEntry[]): readonly WriteGroup[] {
    if (!this.isDirty) return [];
    this.isDirty = false;
    const path = treePaths.policy;
    const data = JSON.stringify(this.setting);
    if (this.isPersisted) return [[{ op: 'set', path, data }]];
    this.isPersisted = true;
    return [[{ op: 'create', path, data, acl }]];
  }

  private apply(setting: PolicySetting): void {
    const { policy, strict } = setting;
    const { roles, allocator } = this.deps;
    // Recreating the same policy would reset its counts of how often each request was overtaken.
    if (policy !== this.setting.policy || strict !== this.setting.strict)
      allocator.usePolicy(policies[policy]({ roles, isStrict: strict }));
    if (setting.halfLifeSeconds !== undefined)
      allocator.fairShare.setHalfLife(setting.halfLifeSeconds * 1000);
    this.setting = setting;
  }

  /**
   * Unparsable data can only come from a manual write with the system secret. It is logged and left
   * in place.
   */
  private recoverFrom(reader: RecordReader, data: Uint8Array): void {
    try {
      this.apply(policyRequests.set.parse(JSON.parse(new TextDecoder().decode(data))));
    } catch (error) {
      reader.skip(treePaths.policy, error);
    }
  }
}
