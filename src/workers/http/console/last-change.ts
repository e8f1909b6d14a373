/** What a service's last update has changed, in the same words for every role. */
import type { Control } from '../../../shared/client/cluster.ts';
import {
  differencesOf,
  isInternalDifference,
} from '../../../shared/client/deploy/plan/differences.ts';
import { PAGE_ROWS } from '../../../shared/console/views.ts';
import { containerOf, withContainer, withTask } from '../../../shared/spec/edit.ts';
import type { Service } from '../../../shared/wire/gen/objects.ts';
import type { ServiceSpec } from '../../../shared/wire/gen/specs.ts';

const targetsOf = ({ task }: ServiceSpec): string => task.networks.map((n) => n.target).join();

const isContainer = (spec: ServiceSpec | undefined): boolean =>
  spec?.task.runtime?.case === 'container';

/**
 * A viewer's token gets specs without values, in which a changed value cannot be seen. So the whole specs are
 * compared. The lines are those of a plan, which hides the same values (VAL1) and has no digest of them.
 *
 * @param service as the page's token has read it
 * @param control with that token
 * @param trusted with the rights of the control socket
 * @returns null if the service has no previous version
 */
export async function lastChange(
  service: Service,
  control: Pick<Control, 'ListNetworks'>,
  trusted: Pick<Control, 'GetService'>,
): Promise<readonly string[] | null> {
  if (service.previousSpec === undefined) return null;
  const { service: whole } = await trusted.GetService({ serviceId: service.id });
  // A plan hides nothing of other runtimes.
  const { previousSpec, spec } =
    whole && isContainer(whole.spec) && isContainer(whole.previousSpec) ? whole : service;
  if (previousSpec === undefined) return null;
  const hasMoved = targetsOf(previousSpec) !== targetsOf(spec);
  const { networks } = hasMoved ? await control.ListNetworks({}) : { networks: [] };
  const names = new Map(networks.map((each) => [each.id, each.spec.annotations.name]));
  const shown = (each: ServiceSpec): ServiceSpec =>
    withTask(
      containerOf(each).pullOptions ? withContainer(each, { pullOptions: undefined }) : each,
      {
        networks: each.task.networks.map((n) => ({
          ...n,
          target: names.get(n.target) ?? n.target,
        })),
      },
    );
  return differencesOf(shown(previousSpec), shown(spec))
    .filter((line) => !isInternalDifference(line))
    .slice(0, PAGE_ROWS);
}
