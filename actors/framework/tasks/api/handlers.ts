/** The handlers of the endpoints `mz.task.*`. */

import type { DirectoryResult } from '#actors/client/system/bundled-framework.ts';
import { getTrustedClock } from '#actors/core/retention-clock.ts';
import type { Caller } from '#actors/shared/auth/caller.ts';
import type {
  BundledEndpoint,
  DeferredHandler,
  EndpointHandlers,
  EndpointsIn,
} from '#actors/shared/scheduler/handlers.ts';
import { parseJoinedHost } from '#protocol/agents/agent-ids.ts';
import { MesozooError } from '#protocol/core/errors.ts';
import type { TaskId } from '#protocol/core/ids.ts';
import type { Subjects } from '#protocol/nats/subjects.ts';
import type { TaskReplies } from '#protocol/tasks/task-api.ts';
import type { TaskRequest } from '#protocol/tasks/task-request.ts';
import type { ExecutionView } from '#protocol/tasks/task-views.ts';
import { scopeToCaller } from '../actions/bulk.ts';
import { holdTask, releaseTask } from '../actions/hold.ts';
import { killTask, requeueTask } from '../actions/kill.ts';
import { changeTaskAs } from '../actions/priority.ts';
import { reopenTask } from '../actions/reopen.ts';
import {
  loadPayloads,
  type RetryDeps,
  refuseIfCompacted,
  retryBulk,
  retryTask,
} from '../actions/retry.ts';
import { signalTask } from '../actions/signal.ts';
import { suspendTask } from '../actions/suspend.ts';
import { grantOutput, grantTaskFiles, listInputs, requireTaskOnHost } from '../files/files.ts';
import { toResourceRequest } from '../lifecycle/translation.ts';
import { refuseForCall } from '../model/calls.ts';
import { deriveTaskId } from '../model/identity.ts';
import { applyChanges } from '../model/request.ts';
import type { SealedRequest, Submission } from '../model/submission.ts';
import type { Task } from '../model/task.ts';
import {
  requireControl,
  requireProcessAccess,
  toAuthorizedView,
} from '../queries/authorization.ts';
import { addExpectedStart } from '../queries/expected-start.ts';
import { explainTask } from '../queries/explain.ts';
import { listTasks } from '../queries/list.ts';
import { createLabelMatcher, resolveKey } from '../queries/private-filters.ts';
import { createProjection } from '../queries/projection.ts';
import { applyToHeld, applyToMatches, retryMatches } from '../search/bulk-actions.ts';
import { translateFilter } from '../search/query.ts';
import { findTask } from '../store/task-store.ts';
import { checkUnreplacedBraces } from '../submit/braces.ts';
import { requireDirectoryFound } from '../submit/directories.ts';
import type { Entrance } from '../submit/entrances.ts';
import { quotePlaceholders } from '../submit/placeholders.ts';
import { needsMarker, planTask } from '../submit/plan.ts';
import { sealRequest } from '../submit/secrets.ts';
import { resolveSourceOf } from '../submit/sources.ts';
import { submitTask, validateRepeat } from '../submit/submit.ts';
import { planCall } from './call-handlers.ts';
import type { TaskComponents } from './components.ts';
import { publishRejection } from './rejections.ts';

export function createTaskHandlers(
  framework: TaskComponents,
  subjects: Subjects,
): EndpointHandlers<
  Exclude<
    BundledEndpoint,
    | EndpointsIn<'workflow' | 'cron' | 'service' | 'config' | 'secret'>
    | 'task.submitCalls'
    | 'task.functions'
    | 'agent.request.task'
    | 'agent.request.images'
  >
> {
  const { taskStore, lifecycle, output, directories, deps, archiver, health } = framework;
  const { clock, random } = deps.ports;
  const { leases } = lifecycle;
  const { admission, uses, callSubmitter, explainDeps } = framework;
  const { launches, getTimeLimits, getDefaultMemory, getRecordBytesMax } = deps;
  const actionDeps = { admission, clock, lifecycle, taskStore, getTimeLimits, getDefaultMemory };
  const submitDeps = { ...actionDeps, callSubmitter, random, getRecordBytesMax };
  const submit = (entrance: Entrance, submission: Submission, caller: Caller) => {
    const { owner, request } = submission;
    const archived = health.findKeyRecord(request.idempotencyKey, owner);
    // The submission repeats one whose task has ended and moved to the history.
    if (archived !== undefined) {
      validateRepeat(archived, submission, deps.cipher);
      return { taskId: archived.id, state: archived.state };
    }
    uses.requireUnusedKey(request.idempotencyKey, owner);
    const { id, order, chart, directoryMarker } = submitTask(
      submitDeps,
      entrance,
      submission,
      caller,
    );
    const keepsMarker = directoryMarker !== undefined;
    return { taskId: id, number: order, state: chart.state, ...(keepsMarker && { keepsMarker }) };
  };
  const createRetryDeps = (caller: Caller, refuse: (error: MesozooError) => void): RetryDeps => ({
    taskStore,
    clock,
    leases,
    slicer: deps.slicer,
    client: deps.client,
    caller,
    refuse,
    submit: (entrance, submission) => submit(entrance, submission, caller),
  });
  const grantDeps = {
    clock,
    seal: deps.seal,
    subjects,
    getCaller: deps.getCaller,
    getAccount: deps.getAccount,
    getCredentialVersion: deps.getCredentialVersion,
    getVolumeId: deps.getVolumeId,
  };
  /** Both throw NO_TASK or NOT_ALLOWED. */
  const findAccessible = (caller: Caller, taskId: string) =>
    refuseForCall(requireProcessAccess(caller, findTask(taskStore, taskId)));
  const findControllable = (caller: Caller, taskId: string) =>
    requireControl(caller, findTask(taskStore, taskId));
  /** An element that is not a task yet becomes one, so that it can differ from its array. */
  const findChangeable = (caller: Caller, taskId: string) => {
    const [, arrayId, index] = /^(.+)_(0|[1-9]\d*)$/.exec(taskId) ?? [];
    const array = taskStore.get(arrayId as TaskId);
    if (array !== undefined && taskStore.get(taskId as TaskId) === undefined)
      lifecycle.arrays.createEarly(requireControl(caller, array), Number(index));
    return findControllable(caller, taskId);
  };
  const toStateReply = ({ id, chart }: Task) => ({ taskId: id, state: chart.state });
  /** For an action that reaches the elements of an array in slices. */
  const replyAfterElements = <Request>(
    act: (request: Request, caller: Caller) => Task,
  ): DeferredHandler<Request, ReturnType<typeof toStateReply>> => ({
    handle: (request, { caller, respond }) => {
      const task = act(request, caller);
      lifecycle.arrays.afterElements(task, () => respond(toStateReply(task)));
    },
  });
  return {
    'task.submit': {
      handle: (body, { caller, trace, holdCause, respond, refuse }) => {
        const owner = caller.name;
        // A call has no command, directory or secrets.
        if (body.function !== undefined) {
          framework.rejectIfOverloaded();
          const call = { request: body, owner, trace, holdCause };
          return leases.refresh([call], () => respond(submit('submit', call, caller)), refuse);
        }
        const written = quotePlaceholders(body as TaskRequest);
        const bracesWarning = checkUnreplacedBraces(written);
        const { idempotencyKey: key } = written;
        const isRepeat =
          key !== undefined &&
          (taskStore.get(deriveTaskId(key, owner)) ?? health.findKeyRecord(key, owner)) !==
            undefined;
        // A repetition finds its task even if what `sourceOf` names is gone.
        const request = isRepeat
          ? written
          : resolveSourceOf({ request: written, owner }, framework.lookUpSource);
        // A request that will be refused must not probe a directory or store secrets first.
        admission.admit(isRepeat ? 'repeat' : 'submit', { request, owner }, caller);
        framework.rejectIfOverloaded();
        const sealAndSubmit = (found?: DirectoryResult, directoryWarning?: string) => {
          const warning = [directoryWarning, bracesWarning].filter(Boolean).join('; ');
          requireDirectoryFound(launches, { request, owner }, found);
          const directory = {
            directoryAgents: found?.agents,
            // The submitter has left a marker file in its working directory, by which agents
            // recognize that directory. If the task fits on no agent that has seen the file, and
            // some host could not look yet, we store the file's name and the submitter leaves it in
            // place.
            directoryMarker: needsMarker(launches, { request, owner }, found)
              ? request.cwdMarker
              : undefined,
          };
          const onSealed = (sealed: SealedRequest) =>
            leases.refresh(
              [sealed],
              () => {
                const submission = { ...sealed, owner, trace, holdCause, ...directory };
                const reply = submit('submit', submission, caller);
                respond(warning === '' ? reply : { ...reply, warning });
              },
              refuse,
            );
          sealRequest(deps, { request, owner }, onSealed, refuse);
        };
        // A repeated submission gets its task even if the marker file is gone.
        if (isRepeat) sealAndSubmit();
        else directories.findAgents({ request, owner }, sealAndSubmit, refuse);
      },
      onRefused: (...refusal) => publishRejection(framework, ...refusal),
    },
    'task.get': ({ taskId }, caller) =>
      addExpectedStart(framework, toAuthorizedView(caller, findTask(taskStore, taskId))),
    'task.list': {
      handle: (filter, { caller, respond, refuse }) => {
        const warnings = health.warnings();
        const sendReply = (listed: TaskReplies['list']) => {
          const page = filter.numbers ? { ...listed, nowMs: clock.wallMs() } : listed;
          respond(warnings.length === 0 ? page : { ...page, warnings });
        };
        const toView = createProjection({ ...explainDeps, deps, caller }, filter.fields);
        const resolved = resolveKey(taskStore, filter, caller);
        const steps = listTasks(taskStore, resolved, toView, createLabelMatcher(filter, caller));
        framework.scans.answer(steps, sendReply, refuse);
      },
    },
    'task.search': {
      handle: (request, { caller, respond, refuse }) => {
        const warnings = health.warnings();
        const sendReply = (reply: TaskReplies['search']) =>
          respond({ ...reply, ...(warnings.length > 0 && { warnings }) });
        framework.searches.answer(request, caller, sendReply, refuse);
      },
    },
    'task.account': (_, caller) => ({ account: deps.getAccount(caller.name) }),
    'task.usage': (filter) =>
      archiver.accounting.usage([...taskStore.ended(), ...taskStore.endedCalls], filter),
    'task.history': ({ acceptLoss }) => {
      if (acceptLoss) archiver.acceptLoss();
      return health.getView();
    },
    'task.kill': replyAfterElements(({ taskId, graceSeconds, elements }, caller) => {
      const task = findControllable(caller, taskId);
      const kill = (one: Task) => void killTask({ lifecycle }, one, graceSeconds);
      if (elements === undefined) kill(task);
      else lifecycle.arrays.stopElements(task, elements, kill);
      return task;
    }),
    'task.retry': {
      handle: (request, { caller, respond, refuse }) => {
        framework.rejectIfOverloaded();
        retryTask(
          createRetryDeps(caller, refuse),
          findTask(taskStore, request.taskId),
          request,
          respond,
        );
      },
    },
    'task.bulk': {
      handle: (body, { caller, respond, refuse }) => {
        const request = scopeToCaller(caller, body);
        admission.authorizeMove(caller, request.changes?.queue);
        const { scans, searches } = framework;
        const { search, cause } = request;
        const query =
          search === undefined ? translateFilter(request) : searches.parse(search, caller);
        if (request.do !== 'retry') {
          const bulkDeps = { ...actionDeps, slicer: deps.slicer, caller };
          return scans.answer(
            cause === undefined
              ? applyToMatches(bulkDeps, request, query, respond)
              : applyToHeld(bulkDeps, request, cause, query, respond),
            () => undefined,
            refuse,
          );
        }
        framework.rejectIfOverloaded();
        const retryDeps = createRetryDeps(caller, refuse);
        // A filter uses the history's SQL indexes, which spares loading the search's index.
        if (search === undefined)
          scans.answer(retryBulk(retryDeps, request, respond), () => undefined, refuse);
        else
          searches.act(
            caller,
            query,
            (found) => retryMatches(retryDeps, request, found, query, respond),
            refuse,
          );
      },
    },
    'task.hold': replyAfterElements(({ taskId, ownerMayRelease }, caller) =>
      holdTask({ ...actionDeps, caller }, findChangeable(caller, taskId), ownerMayRelease),
    ),
    'task.release': replyAfterElements(({ taskId }, caller) =>
      releaseTask({ ...actionDeps, caller }, findChangeable(caller, taskId)),
    ),
    'task.change': replyAfterElements(({ taskId, changes }, caller) => {
      admission.authorizeMove(caller, changes.queue);
      return changeTaskAs({ ...actionDeps, caller }, findChangeable(caller, taskId), changes);
    }),
    'task.requeue': {
      handle: ({ taskId, held, evenIfEnded, waitsForAgents }, { caller, respond, refuse }) => {
        const task = findControllable(caller, taskId);
        const holdAndRespond = () =>
          respond(
            toStateReply(
              held && !task.chart.isFinal ? holdTask({ ...actionDeps, caller }, task) : task,
            ),
          );
        if (evenIfEnded && task.chart.isFinal) {
          const reopenDeps = {
            ...actionDeps,
            caller,
            archiver,
            leases,
            client: deps.client,
            refuse,
          };
          reopenTask(reopenDeps, task, holdAndRespond);
        } else {
          requeueTask({ ...actionDeps, caller }, task, { waitsForAgents });
          holdAndRespond();
        }
      },
    },
    'task.suspend': ({ taskId, suspended }, caller) =>
      toStateReply(
        suspendTask(
          { ...actionDeps, caller },
          refuseForCall(findControllable(caller, taskId)),
          suspended,
        ),
      ),
    'task.payload': {
      handle: ({ taskId, path }, { caller, respond, refuse }) => {
        const task = findAccessible(caller, taskId);
        refuseIfCompacted(task, `show ${path}`);
        loadPayloads({ client: deps.client, refuse }, [task], (payloads) => {
          const { sealed } = payloads.get(task) ?? {};
          const file = sealed && deps.seal.unseal(sealed)?.files.find((one) => one.path === path);
          if (file) respond({ dataBase64: file.dataBase64 });
          else refuse(new MesozooError('NO_FILE', `task ${taskId} was submitted without ${path}`));
        });
      },
    },
    'task.signal': {
      handle: (request, { caller, respond, refuse }) =>
        signalTask(
          launches.relay,
          refuseForCall(findControllable(caller, request.taskId)),
          request,
          respond,
          refuse,
        ),
    },
    'task.explain': ({ taskId }, caller) =>
      explainTask({ ...explainDeps, caller, uses }, findTask(taskStore, taskId)),
    'task.wait': {
      handle: (request, { caller, respond, refuse }) =>
        framework.waits.add(request, caller, respond, refuse),
      onDrained: () => framework.waits.failAll(),
    },
    'task.ends': {
      handle: (request, { caller, respond, refuse }) =>
        framework.endRequests.add(request, caller, respond, refuse),
      onDrained: () => framework.endRequests.failAll(),
    },
    'task.plan': {
      handle: (body, { caller, respond, refuse }) => {
        const owner = caller.name;
        if (body.function !== undefined)
          return respond(planCall(framework, { request: body, owner }, caller));
        const request = quotePlaceholders(body as TaskRequest);
        const written = resolveSourceOf({ request, owner }, framework.lookUpSource);
        checkUnreplacedBraces(written);
        const defaults = admission.admit('plan', { request: written, owner }, caller);
        const submission = { request: applyChanges(written, defaults ?? {}), owner };
        const plan = (found?: DirectoryResult) => {
          const reply = planTask({ taskStore, launches, clock }, submission, found?.agents);
          // The plan counts only the agents known to have the working directory. If it says
          // "never", but the task could run without that restriction, it would merely wait for
          // another agent.
          if (!reply.never || launches.dryRun(toResourceRequest(submission)).never)
            return respond(reply);
          const summary = `it would wait for an agent that has not yet confirmed its directory; without that agent, ${reply.summary}`;
          respond({ ...reply, never: undefined, summary });
        };
        const findAgents = () => {
          leases.requireLive(submission);
          directories.findAgents(submission, plan, refuse);
        };
        leases.refresh([submission], findAgents, refuse);
      },
    },
    'task.output': {
      handle: (request, { caller, respond, refuse }) => {
        const task = findControllable(caller, request.taskId);
        const grant = (attempt: ExecutionView) =>
          deps.isEnabled('outputGrants')
            ? grantOutput(grantDeps, task, attempt, caller.name)
            : undefined;
        output.read(task, request, grant, respond as never, refuse);
      },
    },
    'task.follow': {
      handle: ({ taskId, rank }, { caller, respond, refuse }) =>
        output.follow(
          findControllable(caller, taskId),
          { rank, follower: caller.name },
          respond,
          refuse,
        ),
    },
    'task.attach': {
      handle: ({ taskId, rank }, { caller, respond, refuse }) =>
        output.attach(
          findAccessible(caller, taskId),
          { rank, onBehalfOf: caller.name },
          respond,
          refuse,
        ),
    },
    'task.exec': {
      handle: ({ taskId, ...command }, { caller, respond, refuse }) =>
        output.exec(
          findAccessible(caller, taskId),
          { ...command, onBehalfOf: caller.name },
          respond,
          refuse,
        ),
    },
    'task.files': ({ taskId, rank }, caller) =>
      grantTaskFiles(grantDeps, findAccessible(caller, taskId), rank, caller.name),
    'task.inputs': ({ taskId, from }, caller) =>
      listInputs(grantDeps, taskStore, findControllable(caller, taskId), from),
    'agent.request.use': ({ agentId, signature, keptMs, evicted, ...request }) => {
      // A joined host could otherwise outvote the clocks of all others under invented names.
      if (!deps.seal.forAgent(agentId).verifyAttempt(agentId, signature))
        throw new MesozooError(
          'AUTH_FAILED',
          `the request is not signed by the host of ${agentId}`,
        );
      const trustedClock = getTrustedClock(deps.ports);
      trustedClock.onReport(`agent/${parseJoinedHost(agentId) ?? agentId}`, request.clock);
      uses.addEvicted(evicted);
      const live = uses.listLive();
      return { ...uses.report(keptMs, live), live, clock: trustedClock.report() };
    },
    'agent.request.inputs': {
      admit: ({ taskId }, reply) => requireTaskOnHost(taskStore, taskId, reply),
      handle: ({ taskId, from }, { caller, respond }) =>
        respond(listInputs(grantDeps, taskStore, findControllable(caller, taskId), from)),
    },
  };
}
