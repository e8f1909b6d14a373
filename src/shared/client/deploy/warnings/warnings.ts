/** The warnings of a deploy, as data. The CLI and the console show all of them. */
import { attachableWarnings } from '../../attachable.ts';
import type { Cluster } from '../../cluster.ts';
import { virtualIpWarning } from '../../diagnosis/diagnose-virtual-ips.ts';
import { isGone } from '../../outage.ts';
import { portTexts, unservedPorts } from '../../diagnosis/published-ports.ts';
import { refuseEnginePorts, socketNotes } from './cautions.ts';
import { differenceLines } from '../compose/compose-differences.ts';
import { decodeSpec, type DesiredStack, type Plan } from '../steps.ts';
import { NetworkSpec, ServiceSpec } from '../../../wire/gen/specs.ts';
import { routeWarnings, staleAccessWarnings } from './route-warnings.ts';
import type { Warning } from '../../consequences/check.ts';
import { rolloutNotes } from '../../data-notes.ts';

/** For a check after a change is stored: a manager that restarts just then must not fail the command. */
export const unlessGone = (subject: string, lookUp: Promise<readonly Warning[]>) =>
  lookUp.catch((error: unknown): readonly Warning[] => {
    if (!isGone(error)) throw error;
    return [`the change is stored, but its ${subject} were not checked: ${error.message}`];
  });

export const dangerTexts = ({ dangers = [] }: Plan): readonly string[] =>
  dangers.map(({ text }) => text);

/** One function for each step of a deploy, because the cluster knows more after each. */
export const deployWarnings = (
  cluster: Cluster,
  { services, volumeProtections = [] }: Pick<DesiredStack, 'services'> & Partial<DesiredStack>,
) => ({
  /**
   * Without the plan's dangers, which the caller shows last.
   *
   * @throws ClientError `refused` if a port with an address would be open on all addresses
   */
  beforeApply: async (plan: Plan): Promise<readonly Warning[]> => {
    await refuseEnginePorts(cluster.control, [...createdSpecs(plan), ...updatedSpecs(plan)]);
    return [
      ...new Set(plan.warnings).difference(new Set(dangerTexts(plan))),
      ...differenceLines(plan.differences ?? []).map((note) => ({ note })),
      ...(plan.notes ?? []).map((note) => ({ note })),
      ...(await routeWarnings(cluster, services)),
      ...socketNotes(services).map((note) => ({ note })),
      ...(await attachableWarnings(cluster.control, newNetworks(plan))),
    ];
  },
  /** For a change without a plan. */
  ofRoutes: () => unlessGone('routes', routeWarnings(cluster, services)),
  /** Call when a plan is stored: a node may have been cut off since `beforeApply`. */
  ofEntryNodes: () => unlessGone('entry nodes', staleAccessWarnings(cluster, services)),
  /** Waits for the published ports to open, unless the caller reports them itself. */
  afterApply: (serviceIds: readonly string[], { skipPorts = false } = {}) =>
    unlessGone('ports and virtual IPs', meshWarnings(cluster, serviceIds, skipPorts)),
  /** A new volume has no record until its first task is placed. @param known from `knownRisks` */
  afterRollout: (known: readonly Warning[] = []) =>
    unlessGone(
      'volumes',
      rolloutNotes(
        cluster,
        services,
        known,
        volumeProtections.map(({ name }) => name),
      ),
    ),
});

/** As they are stored, with the versioned names of their secrets. */
export const updatedSpecs = ({ steps }: Plan): readonly ServiceSpec[] =>
  steps.flatMap((step) => (step.op === 'update' ? decodeSpec(ServiceSpec, step.spec) : []));

export const createdSpecs = ({ steps }: Pick<Plan, 'steps'>): readonly ServiceSpec[] =>
  steps.flatMap((step) =>
    step.op === 'create' && step.kind === 'service' ? decodeSpec(ServiceSpec, step.spec) : [],
  );

export const newNetworks = ({ steps }: Pick<Plan, 'steps'>): readonly NetworkSpec[] =>
  steps.flatMap((step) =>
    step.op === 'create' && step.kind === 'network' ? decodeSpec(NetworkSpec, step.spec) : [],
  );

async function meshWarnings(cluster: Cluster, serviceIds: readonly string[], skipPorts: boolean) {
  const unserved = skipPorts ? [] : await unservedPorts(cluster, serviceIds);
  const lines = [...Map.groupBy(unserved, ({ service }) => service)].map(([service, ports]) => {
    const list = portTexts(
      service,
      ports.map(({ port }) => port),
    ).join(', ');
    const reasons = [...new Set(ports.map(({ problem }) => problem))].filter((p) => p !== '');
    const why = reasons.length > 0 ? reasons.join('; ') : 'no node in the cluster serves them';
    return `published ports of service ${service.spec.annotations.name} are not served (${list}): ${why}`;
  });
  return lines.concat((await virtualIpWarning(cluster.control, serviceIds)) ?? []);
}
