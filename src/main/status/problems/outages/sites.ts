/** The services that have addresses, and what they need. */
import { taskCount } from '../../../../shared/client/consequences/facts.ts';
import { portTexts } from '../../../../shared/client/diagnosis/published-ports.ts';
import { routeName, routesOf } from '../../../../shared/model/routes/http-routes.ts';
import { isServer } from '../../../../shared/model/services/servers.ts';
import { stackOf } from '../../../../shared/stack/labels.ts';
import type { Service } from '../../../../shared/wire/gen/objects.ts';
import type { View } from '../../../cluster/store/view.ts';
import { neededBy } from '../causes.ts';

export type Site = {
  readonly service: Service;
  /** The sites of a stack share an outage. */
  readonly outageKey: string;
  /** The service itself is the first. */
  readonly needed: readonly Service[];
};

/** The services with a route or a published port, unless they are stopped or scaled to 0. */
export const sitesOf = (view: View): Site[] =>
  [...view.services.all()]
    .filter(({ spec }) => isServer(spec) && taskCount(spec) > 0)
    .map((service) => {
      const stack = stackOf(service);
      const outageKey = stack ? `outage/stack/${stack}` : `outage/service/${service.id}`;
      return { service, outageKey, needed: neededBy(view, service) };
    });

export const addressesOf = (service: Service): string[] => [
  ...routesOf(service.spec.annotations.labels).map(routeName),
  ...portTexts(service, service.endpoint?.ports ?? []),
];
