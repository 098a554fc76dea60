/**
 * The sequential specification of a versioned register. Each version is created once, so all
 * replies about it must have the same data. The model collects these pairs from the history in
 * advance, which prunes most branches of the search.
 */
import { isUnknown, type Operation, type Register } from './history.ts';

export class RegisterModel {
  /** Data by version, as observed in replies. */
  private readonly observed = new Map<number, string>();
  private readonly observedData = new Set<string>();

  constructor(initial: Register, operations: readonly Operation[]) {
    this.observe(initial.version, initial.data);
    for (const operation of operations)
      if (operation.kind === 'read') this.observe(operation.version, operation.data);
      else if (operation.outcome.kind === 'ok')
        this.observe(operation.outcome.version, operation.data);
  }

  /**
   * Returns the register after the operation, or undefined if its recorded outcome is impossible in
   * this state.
   */
  apply(register: Register, operation: Operation): Register | undefined {
    if (operation.kind === 'read')
      return operation.version === register.version && operation.data === register.data
        ? register
        : undefined;
    const { expected, outcome, data } = operation;
    const isMet = expected === -1 || expected === register.version;
    if (outcome.kind === 'badVersion') return isMet ? undefined : register;
    const version = register.version + 1;
    if (!isMet || (outcome.kind === 'ok' && outcome.version !== version)) return undefined;
    const observed = this.observed.get(version);
    return observed === undefined || observed === data ? { data, version } : undefined;
  }

  /**
   * An operation that changes nothing can be linearized as soon as it is possible, without
   * backtracking: any valid order of the remaining operations stays valid.
   */
  isReadOnly(operation: Operation): boolean {
    return operation.kind === 'read' || operation.outcome.kind === 'badVersion';
  }

  /**
   * Unconditional unknown writes whose data were never observed are interchangeable, so the search
   * tries only one of them. Returns undefined for all other operations.
   */
  equivalenceClass(operation: Operation): string | undefined {
    return isUnknown(operation) &&
      operation.kind === 'set' &&
      operation.expected === -1 &&
      !this.observedData.has(operation.data)
      ? 'unknown and never seen'
      : undefined;
  }

  /**
   * Keeps the first observation. The search detects a contradicting one, because it cannot be
   * linearized.
   */
  private observe(version: number, data: string): void {
    if (!this.observed.has(version)) this.observed.set(version, data);
    this.observedData.add(data);
  }
}
