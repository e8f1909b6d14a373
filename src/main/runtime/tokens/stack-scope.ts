/** How each call is limited to one stack. A call without a rule here is refused to a token that has a stack. */
import { Code, RpcError } from '../../../shared/rpc/errors.ts';
import { found } from '../../../shared/rpc/refusals.ts';
import { stackOf } from '../../../shared/stack/labels.ts';
import type { Task } from '../../../shared/wire/gen/objects.ts';
import { SERVICES } from '../../../shared/wire/gen/services.ts';
import type { ListEndedTasksRequest } from '../../../shared/wire/gen/log_store.ts';
import type { ApiToken } from '../../../shared/wire/gen/tokens.ts';
import type { Codec } from '../../../shared/wire/runtime.ts';
import type { Store } from '../../cluster/store/transaction.ts';
import type { View } from '../../cluster/store/view.ts';
import { grants } from '../../../shared/model/tokens.ts';
import { seenBy } from './ssh-managers.ts';

type Owned = Parameters<typeof stackOf>[0];

/** A token as the rules see it. With a pattern, `stack` is the preview that the call names. */
export type ScopedToken = ApiToken & { readonly pattern?: string | undefined };

/** The stack of a token, and what belongs to it. */
export class StackScope {
  readonly token: ScopedToken;
  readonly stack: string;
  readonly #store: Pick<Store, 'view'>;

  constructor(token: ScopedToken, store: Pick<Store, 'view'>) {
    this.token = token;
    this.stack = token.stack;
    this.#store = store;
  }

  view<T>(read: (view: View) => T): T {
    return this.#store.view(read);
  }

  readonly has = (object: Owned | undefined): boolean =>
    object !== undefined && stackOf(object) === this.stack;

  /** A task that outlives its service keeps the service's labels. */
  readonly hasTask = (task: Task | undefined): boolean =>
    task !== undefined &&
    this.has(this.#service(task.serviceId) ?? { spec: { annotations: task.serviceAnnotations } });

  hasService(id: string): boolean {
    return this.has(this.#service(id));
  }

  /** @throws RpcError NotFound, as for a service that does not exist */
  requireService(id: string): void {
    visible(this.hasService(id), 'service', id);
  }

  /** @throws RpcError NotFound, as for a task that does not exist */
  requireTask(id: string): void {
    visible(this.hasTask(this.#store.view((view) => view.tasks.get(id)?.toTask())), 'task', id);
  }

  /** The stack for a request's own filter. @throws RpcError PermissionDenied if it asks for another */
  only(requested: string): string {
    if (requested !== '' && requested !== this.stack) throw this.refusal('ask for that stack');
    return this.stack;
  }

  refusal(fix: string): RpcError {
    return new RpcError(
      Code.PERMISSION_DENIED,
      `the token is limited to stack ${this.stack}; ${fix}`,
    );
  }

  #service(id: string): Owned | undefined {
    return this.#store.view((view) => view.services.get(id));
  }
}

export const visible = (isVisible: boolean, kind: string, id = ''): void =>
  void found(isVisible ? id : undefined, kind, id);

/** Both steps throw to refuse. A step that returns a message replaces the original. */
type Steps<Request, Response> = {
  request?(request: Request, scope: StackScope): Request | void;
  response?(response: Response, scope: StackScope): Response | void;
};

export type StackRule = Steps<unknown, unknown>;

export const rule = <Request, Response>(
  method: { path: string; request: Codec<Request>; response: Codec<Response> },
  steps: Steps<Request, Response>,
): readonly [string, StackRule] => [method.path, steps];

const withStackSelected = <T extends ListEndedTasksRequest>(request: T, scope: StackScope): T => ({
  ...request,
  selector: { ...request.selector, stack: scope.only(request.selector.stack) },
});

export const ownService = {
  request: ({ serviceId }: { readonly serviceId: string }, scope: StackScope): void =>
    scope.requireService(serviceId),
};

const {
  CA,
  Control,
  Events,
  Logs,
  Metrics,
  Operator,
  Problems,
  StoredLogs,
  TaskAccess,
  Tokens,
  Usage,
} = SERVICES;

/** These also apply to a token without a stack. */
export const ALL_TOKEN_RULES: ReadonlyMap<string, StackRule> = new Map([
  rule(SERVICES.Tokens.ListSshManagers, { response: (list, { token }) => seenBy(token, list) }),
  rule(SERVICES.Consequences.ListConsequences, {
    request: (change, scope) => {
      // A comparison with the stored spec would confirm a guess of its hidden variables.
      if (change.specs.length > 0 && !grants(scope.token, 'deployer'))
        throw new RpcError(
          Code.PERMISSION_DENIED,
          'checking a spec needs the role deployer or admin',
        );
      if (scope.stack === '') return change;
      if (change.drain !== undefined) throw scope.refusal('nodes belong to no stack');
      return { ...change, stack: scope.only(change.stack) };
    },
  }),
]);

export const STACK_RULES: ReadonlyMap<string, StackRule> = new Map([
  ...ALL_TOKEN_RULES,
  rule(Tokens.Identify, {}),
  rule(CA.GetRootCACertificate, {}),
  rule(Control.GetService, {
    response: ({ service }, { has }) => visible(has(service), 'service', service?.id),
  }),
  rule(Control.GetTask, {
    response: ({ task }, { hasTask }) => visible(hasTask(task), 'task', task?.id),
  }),
  rule(Control.GetNetwork, {
    request: ({ name }, scope) => {
      if (name !== '') throw scope.refusal('name the network by its ID');
    },
    response: ({ network }, { has }) => visible(has(network), 'network', network?.id),
  }),
  rule(Control.GetSecret, {
    response: ({ secret }, { has }) => visible(has(secret), 'secret', secret?.id),
  }),
  rule(Control.GetConfig, {
    response: ({ config }, { has }) => visible(has(config), 'config', config?.id),
  }),
  rule(Control.ListServices, {
    response: ({ services }, { has }) => ({ services: services.filter(has) }),
  }),
  rule(Control.ListTasks, {
    response: ({ tasks }, { hasTask }) => ({ tasks: tasks.filter(hasTask) }),
  }),
  rule(Control.ListNetworks, {
    response: ({ networks }, { has }) => ({ networks: networks.filter(has) }),
  }),
  rule(Control.ListSecrets, {
    response: ({ secrets }, { has }) => ({ secrets: secrets.filter(has) }),
  }),
  rule(Control.ListConfigs, {
    response: ({ configs }, { has }) => ({ configs: configs.filter(has) }),
  }),
  rule(Control.ListServiceStatuses, {
    request: ({ services }, scope) => services.forEach((id) => scope.requireService(id)),
  }),
  rule(SERVICES.Edge.ListRouteChecks, ownService),
  rule(Operator.ScaleService, ownService),
  rule(Operator.RestartService, ownService),
  rule(Operator.StopService, ownService),
  rule(Operator.StartService, ownService),
  rule(Operator.RollbackService, ownService),
  rule(SERVICES.Pages.ListServicePage, {
    request: (request, scope) => ({ ...request, stack: scope.only(request.stack) }),
  }),
  rule(SERVICES.Pages.ListTaskPage, {
    request: ({ serviceId }, scope) => scope.requireService(serviceId),
  }),
  ...[...Object.values(SERVICES.Releases), ...Object.values(SERVICES.Variables)].map(
    ({ path }): readonly [string, StackRule] => [
      path,
      {
        request: (request: { readonly stack: string }, scope) => ({
          ...request,
          stack: scope.only(request.stack),
        }),
      },
    ],
  ),
  // Replaces the rule above: a promotion finds its images in another stack's releases.
  rule(SERVICES.Releases.ListReleases, {
    request: ({ stack }, scope) => ({
      stack: scope.token.imagesFrom.includes(stack) ? stack : scope.only(stack),
    }),
  }),
  rule(SERVICES.Releases.ListBuildArguments, {
    request: ({ stack, number }, scope) => ({
      stack: scope.token.imagesFrom.includes(stack) ? stack : scope.only(stack),
      number,
    }),
  }),
  ...[SERVICES.Releases.GetRoom, SERVICES.Releases.MakeRoom].map((method) =>
    rule(method, {
      request: (request, scope) => ({ ...request, stack: scope.only(request.stack) }),
      response: (room, scope) => ({
        ...room,
        expiring: room.expiring.filter(({ stack }) => stack === scope.stack),
        othersExpire: room.expiring.some(({ stack }) => stack !== scope.stack),
      }),
    }),
  ),
  rule(SERVICES.Previews.ListPreviews, {
    response: ({ previews }, { token }) => ({
      previews: previews.filter(({ pattern }) => pattern === token.pattern),
    }),
  }),
  rule(Events.ReadHistory, {
    request: (request, scope) => ({ ...request, stack: scope.only(request.stack) }),
  }),
  rule(Metrics.GetMetrics, {
    request: (request, scope) => {
      if (request.of === 'manager') throw scope.refusal("managers' metrics belong to no stack");
      return { ...request, stack: scope.only(request.stack) };
    },
  }),
  rule(Metrics.ListScrapeTargets, {
    request: ({ stack }, scope) => ({ stack: scope.only(stack) }),
  }),
  rule(Metrics.ScrapeTask, { request: ({ taskId }, scope) => scope.requireTask(taskId) }),
  ...[Problems.ListProblems, Problems.WatchProblems].map((method) =>
    rule(method, { request: ({ stack }, scope) => ({ stack: scope.only(stack) }) }),
  ),
  rule(Problems.ListServiceConditions, {
    request: (request, scope) => ({ ...request, stack: scope.only(request.stack) }),
  }),
  rule(StoredLogs.SearchLogs, { request: withStackSelected }),
  rule(StoredLogs.SearchRequests, { request: withStackSelected }),
  rule(StoredLogs.ListEndedTasks, { request: withStackSelected }),
  rule(Usage.GetUsage, {
    request: (request, scope) => {
      if (request.withNodes) throw scope.refusal('ask for services or tasks instead of nodes');
      return { ...request, stack: scope.only(request.stack) };
    },
  }),
  rule(Usage.GetUsageHistory, {
    request: (request, scope) => {
      if (request.of === 'nodes') throw scope.refusal('ask for services or tasks instead of nodes');
      return { ...request, stack: scope.only(request.stack) };
    },
  }),
  ...Object.values(TaskAccess).map((method) =>
    rule(method, { request: ({ start }, scope) => start && scope.requireTask(start.taskId) }),
  ),
  rule(Logs.SubscribeLogs, {
    request: ({ selector }, scope) => {
      const { serviceIds = [], taskIds = [], nodeIds = [] } = selector ?? {};
      if (nodeIds.length > 0) throw scope.refusal('select services or tasks instead of nodes');
      for (const id of serviceIds) scope.requireService(id);
      for (const id of taskIds) scope.requireTask(id);
    },
  }),
]);
