/** Checks the secrets and configs that services reference: they must exist while in use. */
import { circleProblem } from '../../../shared/model/checks/conflict-checks.ts';
import { circleOf, needsOf } from '../../../shared/model/depends-on.ts';
import { SCHEDULE_LABEL } from '../../../shared/model/services/schedule.ts';
import type { Secret, Service } from '../../../shared/wire/gen/objects.ts';
import type { ServiceSpec } from '../../../shared/wire/gen/specs.ts';
import { scheduleProblem } from '../../../shared/spec/cron.ts';
import type { RpcError } from '../../../shared/rpc/errors.ts';
import type { View } from '../../cluster/store/view.ts';
import { invalidArgument } from '../../../shared/rpc/refusals.ts';
import { usersInSecret } from '../../../shared/model/routes/htpasswd.ts';
import { ANY_ROUTE } from '../../../shared/model/routes/http-routes.ts';
import { routeSecretNames } from '../../../shared/model/routes/route-access.ts';
import { concurrencyOf } from '../../../shared/model/data/data-sharing.ts';
import { containerLabelsOf, joinsOf } from '../../../shared/model/tasks/host-access.ts';
import { isRun } from '../../../shared/model/services/runs.ts';
import { startedSpec } from '../../../shared/model/stopped.ts';

type Named = { readonly spec: { readonly annotations: { readonly name: string } } };
type Reference = { readonly id: string; readonly name: string };

/** Skein's internal secrets, such as private keys, do not exist for clients (CRT11). */
export function userSecret(view: View, id: string): Secret | undefined {
  const secret = view.secrets.get(id);
  return secret?.internal === true ? undefined : secret;
}

/** @throws RpcError InvalidArgument when a named secret or config is missing or has another name. */
export function refuseMissingReferences(view: View, spec: ServiceSpec): void {
  for (const name of routeSecretNames(spec)) {
    const users = usersInSecret(name, userSecret(view, view.secrets.byName(name)?.id ?? '')?.spec);
    if (typeof users === 'string') throw invalidArgument(users);
  }
  const { runtime } = spec.task;
  if (runtime?.case !== 'container') return;
  const secrets = runtime.value.secrets.map((r) => ({ id: r.secretId, name: r.secretName }));
  const configs = runtime.value.configs.map((r) => ({ id: r.configId, name: r.configName }));
  refuseMissing('secret', secrets, (id) => userSecret(view, id));
  refuseMissing('config', configs, (id) => view.configs.get(id));
}

/** The services whose tasks or routes use the secret. */
export function secretUsers({ services, secrets }: View, id: string): readonly Service[] {
  const routed = services
    .find('route', ANY_ROUTE)
    .filter(({ spec }) => routeSecretNames(spec).some((name) => secrets.byName(name)?.id === id));
  return [...new Set([...services.find('secret', id), ...routed])];
}

function refuseMissing(
  kind: 'secret' | 'config',
  references: readonly Reference[],
  get: (id: string) => Named | undefined,
): void {
  const missing = references.filter(({ id, name }) => get(id)?.spec.annotations.name !== name);
  refuseNotFound(
    kind,
    missing.map(({ name }) => name),
  );
}

function refuseNotFound(kind: string, missing: readonly string[]): void {
  if (missing.length === 0) return;
  throw invalidArgument(
    `${kind}${missing.length === 1 ? '' : 's'} not found: ${missing.join(', ')}`,
  );
}

/** @throws RpcError InvalidArgument if a job's schedule label is invalid. */
export function refuseWrongSchedule(spec: ServiceSpec): void {
  const problem = scheduleProblem(spec);
  if (problem !== undefined) throw invalidArgument(`label ${SCHEDULE_LABEL}: ${problem}`);
}

/**
 * @param stored the spec that this one replaces
 * @throws RpcError InvalidArgument if the service's dependencies would form a cycle
 */
export function refuseCircles(
  view: View,
  { annotations }: ServiceSpec,
  stored?: ServiceSpec,
): void {
  // The search may visit every service. Only a new dependency of a service that has dependents can
  // close a cycle.
  const known = new Set(needsOf(stored?.annotations.labels ?? {}).map(({ name }) => name));
  if (needsOf(annotations.labels).every(({ name }) => known.has(name))) return;
  if (view.services.find('awaits', annotations.name).length === 0) return;
  const circle = circleOf(annotations, (name) => view.services.byName(name)?.spec.annotations);
  if (circle !== undefined) throw invalidArgument(circleProblem(circle).text);
}

/** @throws RpcError InvalidArgument if any of the secrets does not exist. */
export function refuseMissingSecrets(view: View, ids: readonly string[]): void {
  refuseNotFound(
    'secret',
    ids.filter((id) => userSecret(view, id) === undefined),
  );
}

/** The error for an object in use: `secret 'a' is in use by the following service: web`. */
export function inUse(what: string, kind: string, users: readonly string[]): RpcError {
  const noun = users.length === 1 ? kind : `${kind}s`;
  return invalidArgument(`${what} is in use by the following ${noun}: ${users.join(', ')}`);
}

/** Names of the services, in order. */
export function serviceNames(services: readonly Service[]): readonly string[] {
  return services
    .map((service) => service.spec.annotations.name)
    .toSorted((a, b) => (a < b ? -1 : 1));
}

/** A task joins the namespaces of one container, so other replicas would get traffic that nothing answers. */
export function refuseReplicasOfJoined(view: View, spec: ServiceSpec, before: ServiceSpec): void {
  if (concurrencyOf(startedSpec(spec)) <= Math.max(1, concurrencyOf(startedSpec(before)))) return;
  const { name } = spec.annotations;
  for (const { spec: other } of view.services.all()) {
    const join = joinsOf(containerLabelsOf(other.task)).find(({ service }) => service === name);
    if (join === undefined || isRun(other.annotations)) continue;
    throw invalidArgument(
      `service ${name} can have only one replica while service ${other.annotations.name} shares its ${join.namespace} namespace; first deploy that service without the sharing`,
    );
  }
}
