/** Reads what a failed deploy or rollback has left: what serves now, the releases, and whether a rollback is possible. */
import type { Cluster } from '../../../shared/client/cluster.ts';
import { needsAdminLater } from '../../../shared/client/deploy/apply/approval.ts';
import { isSuccessful, listReleases } from '../../../shared/client/releases.ts';
import { planRollback } from '../../../shared/client/deploy/rollback/rollback.ts';
import { ClientError } from '../../../shared/client/errors.ts';
import { type Condition, serviceConditions } from '../../../shared/client/service-conditions.ts';
import { isJob } from '../../../shared/model/checks/service-checks.ts';
import { labelledRoutes, routeName } from '../../../shared/model/routes/http-routes.ts';
import { migrationTest } from '../../../shared/model/services/releases.ts';
import { RpcError } from '../../../shared/rpc/errors.ts';
import { ofStack } from '../../../shared/stack/labels.ts';
import type { RouteCheck } from '../../../shared/wire/gen/edge.ts';
import type { Release } from '../../../shared/wire/gen/releases.ts';
import type { ServiceSpec } from '../../../shared/wire/gen/specs.ts';

/** The user is waiting for the result, so a route that hangs is reported as unchecked. */
const CHECK_MS = 5000;

export type ServiceNow = {
  readonly name: string;
  readonly isJob: boolean;
  /** HOST[/PATH] of its routes, without redirects. */
  readonly routes: readonly string[];
  /** False if the deploy ended before it had created the service. */
  readonly exists: boolean;
  readonly condition?: Condition | undefined;
  /** The results of requests that were sent just now, or why none could be sent. */
  readonly checks: readonly RouteCheck[] | RpcError;
};

export type WayOut = {
  /** The last successful release. */
  readonly number: number;
  /** Why a rollback to it would be refused. */
  readonly refusal?: string | undefined;
  readonly isDangerous?: boolean;
  readonly needsAdmin?: boolean;
};

export type Aftermath = {
  readonly stack: string;
  readonly services: readonly ServiceNow[];
  /** The newest first. */
  readonly releases: readonly Release[];
  /** Undefined if there is no release to go back to, or no reason to. */
  readonly wayOut: WayOut | undefined;
};

async function checkRoutes(
  { edge }: Cluster,
  serviceId: string,
  signal: AbortSignal,
): Promise<ServiceNow['checks']> {
  try {
    return (await edge.ListRouteChecks({ serviceId }, { signal, timeoutMs: CHECK_MS })).checks;
  } catch (error) {
    if (error instanceof RpcError) return error;
    throw error;
  }
}

async function readServices(
  cluster: Cluster,
  { stack, signal }: Subject,
  planned: readonly ServiceSpec[],
): Promise<ServiceNow[]> {
  const [{ services }, conditions] = await Promise.all([
    cluster.control.ListServices({}, { signal }),
    serviceConditions(cluster, { stack, signal }),
  ]);
  const stored = new Map(ofStack(stack, services).map((s) => [s.spec.annotations.name, s]));
  const specs = [
    ...stored.values().map(({ spec }) => spec),
    ...planned.filter(({ annotations }) => !stored.has(annotations.name)),
  ];
  const isMigration = migrationTest(specs);
  return Promise.all(
    specs.map(async (spec) => {
      const { name, labels } = spec.annotations;
      const id = stored.get(name)?.id;
      const condition = id === undefined ? undefined : conditions?.get(id);
      const routes = labelledRoutes(labels).flatMap((route) =>
        route.redirect === '' ? routeName(route) : [],
      );
      const isChecked = id !== undefined && routes.length > 0 && condition?.ready !== 0;
      const checks = isChecked ? await checkRoutes(cluster, id, signal) : [];
      const exists = id !== undefined;
      return { name, isJob: isJob(spec) || isMigration(spec), routes, exists, condition, checks };
    }),
  );
}

async function readWayOut(cluster: Cluster, { stack, number }: Release): Promise<WayOut> {
  try {
    const { plan } = await planRollback(cluster, stack, number);
    return {
      number,
      refusal: plan.refusals[0]?.text,
      isDangerous: (plan.dangers ?? []).length > 0,
      needsAdmin: await needsAdminLater(cluster, () => Promise.resolve(plan)),
    };
  } catch (error) {
    if (error instanceof ClientError) return { number, refusal: error.message };
    throw error;
  }
}

type Subject = { readonly stack: string; readonly signal: AbortSignal };

/** @param planned the services that the deploy was to run */
export async function readAftermath(
  cluster: Cluster,
  subject: Subject,
  planned: readonly ServiceSpec[],
): Promise<Aftermath> {
  const { stack } = subject;
  const releases = await listReleases(cluster, stack);
  const good = releases.find(isSuccessful);
  const own = releases.find(({ automatic }) => !automatic);
  const isLeft = good?.current === false && own !== good && !own?.undone && !own?.blameless;
  const [services, wayOut] = await Promise.all([
    // Beside an earlier release, nobody depends yet on a service that was never created.
    readServices(cluster, subject, good === undefined ? planned : []),
    isLeft ? readWayOut(cluster, good) : undefined,
  ]);
  return { stack, services, releases, wayOut };
}
