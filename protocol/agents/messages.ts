/**
 * The messages between masters and agents, in MessagePack. Each is declared once, in the table of
 * its direction.
 *
 * Any message may be lost, duplicated or delayed, so each is matched by epoch, attempt and update
 * number.
 *
 * An epoch is the number of a master's leadership. An attempt is one run of a task on an agent. A
 * revocable attempt runs on lent cpus, which other tasks have been allocated but do not use.
 */

export * from './agent-messages.ts';
export * from './master-messages.ts';
