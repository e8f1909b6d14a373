/** Fails a command whose new `auth` or `allow` has not reached an entry node that may still serve the old routes (OPT14). */
import { poll } from '../../poll.ts';
import { routeName } from '../../../model/routes/http-routes.ts';
import { restrictedRoutes, routesIn } from '../../../model/routes/route-matching.ts';
import { isProtected } from '../../../model/routes/route-options.ts';
import { millisOf } from '../../../model/time.ts';
import type { Node, Service } from '../../../wire/gen/objects.ts';
import type { ServiceSpec } from '../../../wire/gen/specs.ts';
import { NodeStatusState } from '../../../wire/gen/types.ts';
import { absentEntryNodes } from '../../routes/absent-entry-nodes.ts';
import type { Cluster } from '../../cluster.ts';
import { nodeName } from '../../diagnosis/diagnosis.ts';
import { ClientError } from '../../errors.ts';
import { reopenedWarnings } from '../../consequences/unprotected.ts';
import { resuming } from './resume.ts';
import type { Warning } from '../../consequences/check.ts';
import { unlessGone } from '../warnings/warnings.ts';

/** For nodes that restart, or have not yet found a new leader. */
const RECONNECT_MS = 15_000;
/** A node may have been cut off this long before it is declared down. */
const UNNOTICED_MS = 60_000;

const managedHosts = (specs: readonly ServiceSpec[]): Set<string> =>
  new Set(routesIn(specs).flatMap(({ host, dns }) => (dns === 'managed' ? host : [])));

/** The DNS records that a user's rollback stops managing. */
export function rollbackWarnings(
  current: readonly ServiceSpec[],
  restored: readonly ServiceSpec[],
): string[] {
  const routed = new Set(routesIn(restored).map(({ host }) => host));
  const unmanaged = managedHosts(current).difference(managedHosts(restored)).intersection(routed);
  return Array.from(
    unmanaged,
    (host) =>
      `route ${host} loses dns=managed, so its DNS records may no longer follow the healthy nodes`,
  );
}

/** After a failed rollout of the `sent` specs: the restrictions that an automatic rollback has undone (OPT15). */
export async function undoneWarnings(
  { control }: Cluster,
  sent: readonly ServiceSpec[],
): Promise<readonly Warning[]> {
  if (!routesIn(sent).some(isProtected)) return [];
  const byName = new Map(sent.map((spec) => [spec.annotations.name, spec]));
  const lookUp = async (): Promise<string[]> => {
    const stored = (await control.ListServices({})).services.map(({ spec }) => spec);
    return reopenedWarnings(
      stored.map((spec) => byName.get(spec.annotations.name) ?? spec),
      stored,
    );
  };
  return unlessGone('routes', lookUp());
}

/** The specs at that time, as far as the services remember them. */
const specsAt = (services: readonly Service[], ms: number): ServiceSpec[] =>
  services.flatMap(({ meta, spec, previousSpec }) => {
    if (millisOf(meta.updatedAt) < ms) return spec;
    return previousSpec ?? (millisOf(meta.createdAt) < ms ? spec : []);
  });

async function stillAbsent(cluster: Cluster, matters: (node: Node) => boolean): Promise<Node[]> {
  const read = async (): Promise<Node[]> =>
    (await resuming(cluster, () => absentEntryNodes(cluster))).filter(matters);
  return await poll(cluster, RECONNECT_MS, read, (absent) =>
    absent.every(({ status }) => status.state === NodeStatusState.DOWN),
  );
}

/** @throws ClientError `failed`, which must not start a rollback: that would open the route on every node */
export type ProtectionCheck = () => Promise<void>;

/** Call this before the specs are stored, and its result after their rollout. */
export async function protectionCheck(
  cluster: Cluster,
  specs: readonly ServiceSpec[],
): Promise<ProtectionCheck> {
  const own = new Set(routesIn(specs).filter(isProtected).map(routeName));
  if (own.size === 0) return () => Promise.resolve();
  // Only stored routes have the versioned names of their password files.
  const stored = async (): Promise<readonly Service[]> =>
    (await resuming(cluster, () => cluster.control.ListServices({}))).services;
  const before = (await stored()).map(({ spec }) => spec);
  return async () => {
    const services = await stored();
    const routes = routesIn(services.map(({ spec }) => spec));
    // A repeated command changes nothing, but the node still lacks the first one's change.
    const missedSince = (ms: number): string[] =>
      [before, specsAt(services, ms)]
        .flatMap((old) => restrictedRoutes(routesIn(old), routes).map(routeName))
        .filter((name) => own.has(name));
    const missedBy = ({ status, meta }: Node): string[] => {
      const isDown = status.state === NodeStatusState.DOWN;
      return missedSince(
        (isDown ? millisOf(meta.updatedAt) : cluster.clock.nowMs()) - UNNOTICED_MS,
      );
    };
    const absent = await stillAbsent(cluster, (node) => missedBy(node).length > 0);
    if (absent.length === 0) return;
    const names = new Set(absent.flatMap(missedBy));
    throw new ClientError('failed', [
      `cannot protect ${[...names].join(', ')} on ${absent.map(nodeName).join(', ')}: not connected to the managers`,
      'The change is stored, and the other nodes apply it. A disconnected node that still runs keeps its old auth and allow: reconnect it, or turn it off and remove it.',
    ]);
  };
}
