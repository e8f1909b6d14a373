/** Whether services serve, as the managers judge it. */
import {
  ENDPOINT_STATES,
  type EndpointState,
  SERVICE_STATES,
  type ServiceState,
} from '../model/services/service-condition.ts';
import { Code, unless } from '../rpc/errors.ts';
import type { EndpointCondition, ServiceCondition } from '../wire/gen/problems.ts';
import type { Cluster } from './cluster.ts';

export type Condition = Omit<ServiceCondition, 'state' | 'endpoints'> & {
  readonly state: ServiceState;
  readonly endpoints: readonly (EndpointCondition & { readonly state: EndpointState })[];
};

export type ConditionOptions = {
  readonly stack?: string | undefined;
  /** By default, all services. */
  readonly serviceIds?: readonly string[] | undefined;
  readonly signal?: AbortSignal | undefined;
};

/** A newer manager may know more states. */
const withKnownStates = (condition: ServiceCondition): Condition => ({
  ...condition,
  state: SERVICE_STATES.find((state) => state === condition.state) ?? 'unknown',
  endpoints: condition.endpoints.map((endpoint) => ({
    ...endpoint,
    state: ENDPOINT_STATES.find((state) => state === endpoint.state) ?? 'unchecked',
  })),
});

/** By service ID. Undefined if the manager is a Docker Engine. */
export async function serviceConditions(
  { problems }: Pick<Cluster, 'problems'>,
  { stack, serviceIds, signal }: ConditionOptions = {},
): Promise<ReadonlyMap<string, Condition> | undefined> {
  if (serviceIds?.length === 0) return new Map();
  const list = await unless(
    Code.UNIMPLEMENTED,
    problems.ListServiceConditions({ stack, serviceIds }, signal && { signal }),
  );
  return list && new Map(list.conditions.map((each) => [each.serviceId, withKnownStates(each)]));
}
