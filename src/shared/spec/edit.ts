/** Functions that return a service's spec with one part changed. */
import { ContainerSpec, EndpointSpec, type ServiceSpec, type TaskSpec } from '../wire/gen/specs.ts';
import {
  HealthConfig,
  Placement,
  ResourceRequirements,
  Resources,
  RestartPolicy,
  RestartPolicyRestartCondition,
  type UpdateConfig,
} from '../wire/gen/types.ts';
import { DEFAULT_UPDATE_CONFIG } from '../model/services/service-defaults.ts';
import { updateConfigOf, withChosen, withImpliedConfig } from '../model/services/routed-updates.ts';

export function containerOf(spec: ServiceSpec): ContainerSpec {
  const { runtime } = spec.task;
  return runtime?.case === 'container' ? runtime.value : ContainerSpec.create();
}

export function withTask(spec: ServiceSpec, change: Partial<TaskSpec>): ServiceSpec {
  return { ...spec, task: { ...spec.task, ...change } };
}

export function withContainer(spec: ServiceSpec, change: Partial<ContainerSpec>): ServiceSpec {
  const value = { ...containerOf(spec), ...change };
  return withTask(spec, { runtime: { case: 'container', value } });
}

export function withHealth(spec: ServiceSpec, change: Partial<HealthConfig>): ServiceSpec {
  const health = containerOf(spec).healthcheck ?? HealthConfig.create();
  return withContainer(spec, { healthcheck: { ...health, ...change } });
}

export function withRestart(spec: ServiceSpec, change: Partial<RestartPolicy>): ServiceSpec {
  const restart =
    spec.task.restart ?? RestartPolicy.create({ condition: RestartPolicyRestartCondition.ANY });
  return withTask(spec, { restart: { ...restart, ...change } });
}

export function withPlacement(spec: ServiceSpec, change: Partial<Placement>): ServiceSpec {
  return withTask(spec, {
    placement: { ...(spec.task.placement ?? Placement.create()), ...change },
  });
}

export function withRequirements(
  spec: ServiceSpec,
  change: Partial<ResourceRequirements>,
): ServiceSpec {
  const resources = spec.task.resources ?? ResourceRequirements.create();
  return withTask(spec, { resources: { ...resources, ...change } });
}

export function withResources(
  spec: ServiceSpec,
  part: 'limits' | 'reservations',
  change: Partial<Resources>,
): ServiceSpec {
  const before = spec.task.resources?.[part] ?? Resources.create();
  return withRequirements(spec, { [part]: { ...before, ...change } });
}

export function withUpdate(
  spec: ServiceSpec,
  part: 'update' | 'rollback',
  change: Partial<UpdateConfig>,
): ServiceSpec {
  const base = part === 'update' ? withChosen(withImpliedConfig(spec), change) : spec;
  const config = base[part] ?? updateConfigOf(base, part) ?? DEFAULT_UPDATE_CONFIG;
  return { ...base, [part]: { ...config, ...change } };
}

export function withEndpoint(spec: ServiceSpec, change: Partial<EndpointSpec>): ServiceSpec {
  return { ...spec, endpoint: { ...(spec.endpoint ?? EndpointSpec.create()), ...change } };
}

export function withLogDriver(
  spec: ServiceSpec,
  change: { readonly name?: string; readonly options?: Readonly<Record<string, string>> },
): ServiceSpec {
  const driver = spec.task.logDriver ?? { name: '', options: {} };
  return withTask(spec, { logDriver: { ...driver, ...change } });
}
