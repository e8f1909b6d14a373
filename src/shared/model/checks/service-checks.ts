/** All checks of a service spec that need nothing but the spec itself. */
import { deepEqual } from '../../kit/deep-equal.ts';
import type { Service } from '../../wire/gen/objects.ts';
import { EndpointSpecResolutionMode, EndpointSpec, ServiceSpec } from '../../wire/gen/specs.ts';
import { PortConfigPublishMode, type UpdateConfig } from '../../wire/gen/types.ts';
import type { Duration } from '../../wire/gen/well-known.ts';
import { needProblems } from '../depends-on.ts';
import { REPLICAS_MAX, SERVICE_SPEC_BYTES_MAX } from '../limits.ts';
import { hostAccessProblems } from './host-checks.ts';
import { labelNameProblems } from './name-checks.ts';
import { invalid, notNegative, type Path, type Problems } from './problem.ts';
import { socketProblems } from './socket-checks.ts';
import { taskProblems } from './task-checks.ts';
import { changesRouting, routeProblems } from './route-checks.ts';
import { PEER_LABEL, PEER_VALUES } from '../networks/peer-services.ts';
import { DEFAULTS_LABEL, DEFAULTS_VALUES } from '../compose-defaults.ts';
import { CLIENT_ADDRESS_LABEL, CLIENT_ADDRESS_MODES } from '../networks/client-address.ts';
import { BIND_LABEL, BIND_MODES } from '../data/node-data.ts';
import { DRAIN_LABEL } from '../networks/port-options.ts';
import { parseTimerMs } from '../quantities.ts';
import { START_TIMEOUT_LABEL } from '../readiness.ts';
import { LABELS } from '../labels/table.ts';
import { fieldProblems } from '../labels/field-keys.ts';

/** The first count that a signed 64-bit integer cannot hold. */
const COUNT_LIMIT = 1n << 63n;
const PORT_MAX = 65_535;

type Stored = Pick<Service, 'spec' | 'previousSpec'>;

const LABEL_VALUES = new Map<string, readonly string[]>([
  [BIND_LABEL, BIND_MODES],
  [CLIENT_ADDRESS_LABEL, CLIENT_ADDRESS_MODES],
  [DEFAULTS_LABEL, DEFAULTS_VALUES],
  [PEER_LABEL, PEER_VALUES],
]);

/**
 * All validation errors of the spec, in SwarmKit's order.
 *
 * @param stored the service that the spec updates, if any
 */
export function* serviceProblems(spec: ServiceSpec, stored?: Stored): Problems {
  yield* labelNameProblems(['annotations', 'name'], spec.annotations.name);
  yield* taskProblems(['task'], spec.task, spec.annotations);
  const { name, labels } = spec.annotations;
  for (const text of needProblems(name, labels)) yield invalid(['annotations', 'labels'], text);
  yield* modeProblems(['mode'], spec);
  yield* updateProblems(['update'], spec.update);
  yield* endpointProblems(['endpoint'], spec.endpoint);
  yield* hostAccessProblems(spec);
  yield* socketProblems(spec);
  for (const text of fieldProblems(spec.task))
    yield invalid(['task', 'runtime', 'container', 'labels'], text);
  for (const [label, values] of LABEL_VALUES) {
    const value = labels[label];
    if (value === undefined || values.includes(value)) continue;
    if (value === stored?.spec.annotations.labels[label]) continue;
    const text = `label ${label}: ${JSON.stringify(value)} is not valid; use ${values.join(' or ')}`;
    yield invalid(['annotations', 'labels'], text);
  }
  if (changesRouting(spec, stored?.spec)) yield* routeProblems(spec);
  yield* durationProblems(spec, stored);
  yield* sizeProblems(spec);
}

/** Durations that SwarmKit does not check, so a stored service may have a negative one. */
const UNCHECKED_DURATIONS: readonly {
  readonly name: string;
  readonly path: Path;
  readonly of: (spec: ServiceSpec) => Duration | undefined;
}[] = [
  { name: 'rollback-delay', path: ['rollback', 'delay'], of: (spec) => spec.rollback?.delay },
  { name: 'rollback-monitor', path: ['rollback', 'monitor'], of: (spec) => spec.rollback?.monitor },
  {
    name: 'stop-grace-period',
    path: ['task', 'runtime', 'container', 'stopGracePeriod'],
    of: ({ task: { runtime } }) =>
      runtime?.case === 'container' ? runtime.value.stopGracePeriod : undefined,
  },
];

/** A value that the service already has is accepted, or it could not even be scaled. */
function* durationProblems(spec: ServiceSpec, stored: Stored | undefined): Problems {
  const known = [stored?.spec, stored?.previousSpec].filter((each) => each !== undefined);
  for (const { name, path, of } of UNCHECKED_DURATIONS) {
    if (known.some((each) => deepEqual(of(each), of(spec)))) continue;
    yield* notNegative(path, of(spec), `TaskSpec: ${name} cannot be negative`);
  }
  for (const [key, value] of Object.entries(spec.annotations.labels)) {
    if (known.some(({ annotations }) => annotations.labels[key] === value)) continue;
    for (const text of durationsInLabel(key, value)) {
      if (parseTimerMs(text) !== undefined) continue;
      const problem = `label ${key}: ${JSON.stringify(text)} is not a duration from 0s to 24d`;
      yield invalid(['annotations', 'labels'], `${problem}; for example: 500ms, 10s or 2m`);
    }
  }
}

function durationsInLabel(key: string, value: string): readonly string[] {
  if (key === DRAIN_LABEL || key === START_TIMEOUT_LABEL) return [value];
  return (key.startsWith(LABELS.port.key) && value.match(/(?<=(?:^|[\s,])hold=)[^\s,]*/g)) || [];
}

function* sizeProblems(spec: ServiceSpec): Problems {
  const ports = spec.endpoint === undefined ? 0 : EndpointSpec.encode(spec.endpoint).length;
  const bytes = ServiceSpec.encode(spec).length + ports;
  if (bytes <= SERVICE_SPEC_BYTES_MAX) return;
  yield invalid(
    [],
    `a service spec is limited to ${SERVICE_SPEC_BYTES_MAX} bytes, but this one has ${bytes}, ` +
      'counting its labels, variables, commands, mounts and ports; move large values into configs',
  );
}

/** Whether the service's tasks run to completion. */
export function isJob({ mode }: Pick<ServiceSpec, 'mode'>): boolean {
  return mode?.case === 'replicatedJob' || mode?.case === 'globalJob';
}

function* modeProblems(path: Path, spec: ServiceSpec): Problems {
  const { mode } = spec;
  if (mode === undefined) yield invalid(path, 'Unrecognized service mode');
  if (mode?.case === 'replicated' && mode.value.replicas >= COUNT_LIMIT) {
    yield invalid([...path, 'replicated', 'replicas'], 'Number of replicas must be non-negative');
  } else if (mode?.case === 'replicated' && mode.value.replicas > REPLICAS_MAX) {
    yield invalid([...path, 'replicated', 'replicas'], tooMany('replicas'));
  }
  if (mode?.case === 'replicatedJob') {
    if (mode.value.maxConcurrent >= COUNT_LIMIT) {
      yield invalid(
        [...path, 'replicatedJob', 'maxConcurrent'],
        'Maximum concurrent jobs must not be negative',
      );
    }
    if (mode.value.totalCompletions >= COUNT_LIMIT) {
      yield invalid(
        [...path, 'replicatedJob', 'totalCompletions'],
        'Total completed jobs must not be negative',
      );
    } else if (mode.value.totalCompletions > REPLICAS_MAX) {
      yield invalid([...path, 'replicatedJob', 'totalCompletions'], tooMany('completions'));
    }
  }
  if (isJob(spec) && spec.update !== undefined) {
    yield invalid(['update'], 'Jobs may not have an update config');
  }
}

const tooMany = (what: string): string => `a service can have at most ${REPLICAS_MAX} ${what}`;

function* updateProblems(path: Path, update: UpdateConfig | undefined): Problems {
  if (update === undefined) return;
  const { delay, monitor, maxFailureRatio } = update;
  yield* notNegative([...path, 'delay'], delay, 'TaskSpec: update-delay cannot be negative');
  yield* notNegative([...path, 'monitor'], monitor, 'TaskSpec: update-monitor cannot be negative');
  if (!(maxFailureRatio >= 0 && maxFailureRatio <= 1)) {
    yield invalid(
      [...path, 'maxFailureRatio'],
      'TaskSpec: update-maxfailureratio cannot be less than 0 or bigger than 1',
    );
  }
}

function* endpointProblems(path: Path, endpoint: EndpointSpec | undefined): Problems {
  if (endpoint === undefined) return;
  const taken = new Set<string>();
  for (const [index, port] of endpoint.ports.entries()) {
    const at = [...path, 'ports', index];
    if (
      endpoint.mode === EndpointSpecResolutionMode.DNSRR &&
      port.publishMode === PortConfigPublishMode.INGRESS
    ) {
      yield invalid(
        at,
        "EndpointSpec: port published with ingress mode can't be used with dnsrr mode",
      );
    }
    const key = `${port.protocol}/${port.publishedPort}`;
    if (port.publishedPort !== 0 && taken.has(key)) {
      yield invalid(at, 'EndpointSpec: duplicate published ports provided');
    }
    taken.add(key);
    if (Math.max(port.publishedPort, port.targetPort) > PORT_MAX) {
      yield invalid(at, `EndpointSpec: port numbers cannot exceed ${PORT_MAX}`);
    }
  }
}
