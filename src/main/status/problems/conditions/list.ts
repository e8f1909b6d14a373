/** Collects what the conditions of some services depend on. It asks the leader only for the reports that they need. */
import { byAlphabet } from '../../../../shared/kit/alphabet.ts';
import { whyOf } from '../../../../shared/kit/why.ts';
import { labelledRoutes } from '../../../../shared/model/routes/http-routes.ts';
import { stackOf } from '../../../../shared/stack/labels.ts';
import type { Service } from '../../../../shared/wire/gen/objects.ts';
import type {
  ServiceCondition,
  ServiceConditionList,
} from '../../../../shared/wire/gen/problems.ts';
import type { View } from '../../../cluster/store/view.ts';
import { Firewalls } from '../network/blocked-ports.ts';
import { reportedProbes, tcpPortsOf } from '../closed-ports.ts';
import type { ProblemsContext } from '../context.ts';
import { reportedEntryNodes } from '../network/entry-nodes.ts';
import type { ConditionsRequest } from '../feed.ts';
import { eachInTurns } from '../in-turns.ts';
import { hasMeshPort, meshOf, reportedPorts } from '../network/ports.ts';
import type { SourceReport } from '../source.ts';
import { type Reports, serviceCondition } from './condition.ts';
import { entranceOf } from './entrance.ts';

type Context = Pick<ProblemsContext, 'store' | 'turns' | 'nowMs' | 'call'>;

type Tracked = { readonly problems: () => Promise<SourceReport>; readonly isStale: boolean };

const hasRoute = ({ spec }: Service): boolean => labelledRoutes(spec.annotations.labels).length > 0;

function selected(view: View, { stack = '', serviceIds = [] }: ConditionsRequest): Service[] {
  const services =
    serviceIds.length > 0
      ? [...new Set(serviceIds)].flatMap((id) => view.services.get(id) ?? [])
      : [...view.services.all()].toSorted((a, b) =>
          byAlphabet(a.spec.annotations.name, b.spec.annotations.name),
        );
  return stack === '' ? services : services.filter((service) => stackOf(service) === stack);
}

export async function listConditions(
  context: Context,
  request: ConditionsRequest,
  { problems, isStale }: Tracked,
): Promise<ServiceConditionList> {
  const services = context.store.view((view) => selected(view, request));
  const warnings = new Set<string>();
  const ask = async <T>(isNeeded: boolean, read: () => Promise<T>): Promise<T | undefined> => {
    try {
      return isNeeded && !isStale ? await read() : undefined;
    } catch (error) {
      warnings.add(`cannot check the routes and ports: ${whyOf(error)}`);
      return undefined;
    }
  };
  const probedIds = services
    .filter((service) => hasRoute(service) || tcpPortsOf(service).length > 0)
    .map(({ id }) => id);
  const [tracked, probes = new Map<string, never>(), ports = [], entryNodes = []] =
    await Promise.all([
      problems(),
      ask(probedIds.length > 0, () => reportedProbes(context, probedIds)),
      ask(services.some(hasMeshPort) || services.some(hasRoute), () => reportedPorts(context)),
      ask(services.some(hasRoute), () => reportedEntryNodes(context)),
    ]);
  const reports = context.store.view((view): Reports => ({
    problems: Map.groupBy(tracked.found, ({ objectId }) => objectId),
    hostProblems: tracked.found.filter(({ kind }) => kind === 'certificate' || kind === 'cluster'),
    probes,
    mesh: meshOf(view, ports),
    firewalls: new Firewalls(view, ports, entryNodes),
    entrance: entranceOf(view, entryNodes),
    isStale,
    nowMs: context.nowMs(),
  }));
  const conditions: ServiceCondition[] = [];
  await eachInTurns(context, services, ({ id }, view) => {
    const service = view.services.get(id);
    if (service !== undefined) conditions.push(serviceCondition(view, service, reports));
  });
  return { conditions, stale: isStale, warnings: [...(tracked.warnings ?? []), ...warnings] };
}
