/**
 * The agent as one person sees it: with his own attempts, or all if he is an operator. Others are not there,
 * for lists, paths and containers alike, so no handler has to think of rights. To manage a role is not enough: this port
 * runs commands and reads files with the owner's account.
 */

import { LOCAL_USER } from '../../../protocol/auth/owners.ts';
import type { ContainerId } from '../../../protocol/tasks/spec/container-info.ts';
import type { AttemptRecord } from '../attempts/chronicle.ts';
import { visitorOf } from '../exec/visits.ts';
import type { AgentContext, HttpCaller, WholeAgent } from './contract.ts';

export function seenBy(whole: WholeAgent, caller: HttpCaller): AgentContext {
  const { chronicle, consoles, registration, visits } = whole;
  const sees = ({ owner = LOCAL_USER }: AttemptRecord) =>
    owner === caller.name || caller.may('operate');
  const reaches = (id: ContainerId) => {
    if (caller.may('operate')) return true;
    const attemptId = consoles.attemptOf(id);
    return chronicle.all().some((record) => record.attemptId === attemptId && sees(record));
  };
  return {
    ...whole,
    whole,
    caller,
    chronicle: {
      all: () => chronicle.all().filter(sees),
      live: () => chronicle.live().filter(sees),
    },
    consoles: {
      find: (id) => (reaches(id) ? consoles.find(id) : undefined),
      runningNested: () => consoles.runningNested().filter(reaches),
      launch: (id, command) => (reaches(id.parent) ? consoles.launch(id, command) : undefined),
      attemptOf: (id) => (reaches(id) ? consoles.attemptOf(id) : undefined),
      remove: (id, done) => (reaches(id) ? consoles.remove(id, done) : done()),
    },
    visit: (attemptId, expel) => {
      const owner = chronicle.all().find((record) => record.attemptId === attemptId)?.owner;
      return visits.begin(visitorOf(caller, owner), expel);
    },
    audit: (what, id) => {
      const attemptId = consoles.attemptOf(id);
      if (attemptId === undefined) return;
      const { name: who, from } = caller;
      registration.sayToPartner(() => ({ type: 'deed', who, from, what, attemptId }));
    },
  };
}
