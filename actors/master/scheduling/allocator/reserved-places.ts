/** What is reserved on agents: those who may have it look there first, and nobody else does. */

import { DEFAULT_ROLE } from '../../../../protocol/cluster/role-names.ts';
import type { AgentBooks } from '../ledger/ledger.ts';
import type { Role } from '../roles/role.ts';

export class ReservedPlaces {
  private readonly byRole = new Map<string, Set<AgentBooks>>();

  get isEmpty(): boolean {
    return this.byRole.size === 0;
  }

  add(books: AgentBooks): void {
    const { role } = books.reservation!;
    // A volume that people have made is offered to nobody.
    if (role === DEFAULT_ROLE) return;
    this.byRole.set(role, (this.byRole.get(role) ?? new Set()).add(books));
  }

  remove(books: AgentBooks): void {
    const { role } = books.reservation!;
    const places = this.byRole.get(role);
    if (places?.delete(books) === true && places.size === 0) this.byRole.delete(role);
  }

  /** Of the role and of those that it lies in, the first that is taken. */
  find(role: Role, takes: (books: AgentBooks) => boolean): AgentBooks | undefined {
    if (this.byRole.size === 0) return undefined;
    for (const { name } of role.path)
      for (const books of this.byRole.get(name) ?? []) if (takes(books)) return books;
    return undefined;
  }
}

/** Whether a role is offered what is reserved there. */
export function mayHave({ path }: Role, { reservation }: AgentBooks): boolean {
  return path.some(({ name }) => name === reservation?.role);
}
