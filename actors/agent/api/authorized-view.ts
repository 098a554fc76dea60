/**
 * Filters the agent's state for one caller, like Mesos' ObjectApprovers. Users see their own
 * attempts, and operators see all. Other attempts are absent from lists, paths and containers, so
 * handlers need no permission checks. Managing a role is not enough, because this API runs commands
 * and reads files with the owner's account.
 */

import { LOCAL_USER } from '#protocol/auth/owners.ts';
import type { ContainerId } from '#protocol/tasks/spec/container-info.ts';
import { toHolder } from '../../shared/auth/shared-limit.ts';
import type { AttemptRecord } from '../attempts/attempt-history.ts';
import { toSessionUser } from '../exec/exec-sessions.ts';
import type { AgentContext, HttpCaller, ServerContext } from './context/context.ts';

export function createAuthorizedView(whole: ServerContext, caller: HttpCaller): AgentContext {
  const { history, consoles, registration, execSessions } = whole;
  const sees = ({ owner = LOCAL_USER }: AttemptRecord) =>
    owner === caller.name || caller.may('operate');
  const reaches = (id: ContainerId) => {
    if (caller.may('operate')) return true;
    const attemptId = consoles.findAttemptId(id);
    return history.all().some((record) => record.attemptId === attemptId && sees(record));
  };
  return {
    ...whole,
    unfiltered: whole,
    caller,
    history: {
      all: () => history.all().filter(sees),
      live: () => history.live().filter(sees),
    },
    consoles: {
      find: (id) => (reaches(id) ? consoles.find(id) : undefined),
      runningNested: () => consoles.runningNested().filter(reaches),
      launch: (id, command) =>
        reaches(id.parent) ? consoles.launch(id, command, toHolder(caller)) : undefined,
      findAttemptId: (id) => (reaches(id) ? consoles.findAttemptId(id) : undefined),
      remove: (id, done) => (reaches(id) ? consoles.remove(id, done) : done()),
    },
    beginSession: (attemptId, revoke) => {
      const owner = history.all().find((record) => record.attemptId === attemptId)?.owner;
      return execSessions.begin(toSessionUser(caller, owner), revoke);
    },
    audit: (action, id) => {
      const attemptId = consoles.findAttemptId(id);
      if (attemptId === undefined) return;
      const { name: principal, from } = caller;
      registration.sendToMaster(() => ({ type: 'auditEvent', principal, from, action, attemptId }));
    },
  };
}
