/** Where the leading master answers about people. */

import { agentLoginRequest, userRequests as requests } from '../../../protocol/auth/user-api.ts';
import type { Subjects } from '../../../protocol/nats/subjects.ts';
import { demand } from '../../shared/auth/caller.ts';
import type { Route } from '../../shared/scheduler/bundled.ts';
import { forOperators, route } from '../operators/routes.ts';
import type { Audit } from './audit.ts';
import type { People } from './people.ts';

export function routesOfPeople(
  people: People,
  audit: Audit,
  { user, agentAsks }: Subjects,
): readonly Route[] {
  return [
    ...forOperators(
      route('user.add', user('add'), requests.add, (request) => people.add(request)),
      route('user.remove', user('remove'), requests.remove, ({ name }) => people.remove(name)),
      route('user.grant', user('grant'), requests.grant, (grant) => people.grant(grant)),
      route('user.revoke', user('revoke'), requests.revoke, (grant) => people.revoke(grant)),
    ),
    {
      ...route('agent.ask.*', agentAsks('login'), agentLoginRequest, (login) =>
        people.loginOf(login),
      ),
      name: 'login-at-agent',
    },
    route('user.list', user('list'), requests.list, (request) => people.list(request)),
    route('user.grants', user('grants'), requests.grants, () => ({ grants: people.allGrants() })),
    route('user.get', user('get'), requests.get, ({ name }, caller) =>
      people.view(name ?? caller.name),
    ),
    route('user.password', user('password'), requests.password, (request, caller) => {
      const { name = caller.name, renew } = request;
      if (name !== caller.name) demand(caller, 'operate');
      return people.password(name, renew);
    }),
    route('user.audit', user('audit'), requests.audit, (wanted, caller) => {
      if (caller.may('operate')) return audit.list(wanted);
      if ((wanted.who ?? caller.name) !== caller.name) demand(caller, 'operate');
      return audit.list({ ...wanted, who: caller.name });
    }),
  ];
}
