/** A service as `docker service inspect --pretty` shows it. */
import { printedLines } from '../../../shared/kit/message-lines.ts';
import { preferenceText } from '../../../shared/model/placement/preferences.ts';
import { millisOf, durationText } from '../../../shared/model/time.ts';
import type { Network, Service } from '../../../shared/wire/gen/objects.ts';
import {
  type ContainerSpec,
  EndpointSpecResolutionMode,
  type ServiceSpec,
} from '../../../shared/wire/gen/specs.ts';
import {
  MountType,
  type PortConfig,
  PortConfigProtocol,
  PortConfigPublishMode,
  type Resources,
  UpdateConfigFailureAction,
  UpdateConfigUpdateOrder,
  UpdateStatusUpdateState,
} from '../../../shared/wire/gen/types.ts';
import { containerOf } from '../../../shared/spec/edit.ts';
import { portsOfService } from '../../../shared/client/diagnosis/published-ports.ts';
import type { Condition } from '../../../shared/client/service-conditions.ts';
import { ageText } from './age.ts';
import { endpointText } from './conditions.ts';
import { wordFor } from '../../../shared/spec/message-json.ts';
import { hostAccessLines } from './pretty-host-access.ts';
import { capitalized, entry, labelLines, section } from './pretty.ts';
import { modeWord } from '../../../shared/client/text/service-text.ts';
import { sizeText } from '../../../shared/kit/size-text.ts';
import {
  DEFAULT_UPDATE_CONFIG,
  withDefaults,
} from '../../../shared/model/services/service-defaults.ts';
import { updateConfigOf } from '../../../shared/model/services/routed-updates.ts';

function modeLines(service: Service): readonly string[] {
  const { mode } = service.spec;
  const word = modeWord(service).split('-').map(capitalized).join(' ');
  const replicas = mode?.case === 'replicated' ? Number(mode.value.replicas) : undefined;
  const job = mode?.case === 'replicatedJob' ? mode.value : undefined;
  return [
    ...entry(0, 'Service Mode', word),
    ...entry(1, 'Replicas', replicas),
    ...entry(1, 'Max Concurrent', job && Number(job.maxConcurrent)),
    ...entry(1, 'Total Completions', job && Number(job.totalCompletions)),
  ];
}

const conditionLines = ({ state, endpoints, causes }: Condition): readonly string[] => [
  ...entry(0, 'Condition', state),
  ...causes.flatMap(({ code, reason }) => entry(1, 'Cause', `${code}: ${reason}`)),
  ...endpoints.flatMap((endpoint) => entry(1, 'Endpoint', endpointText(endpoint))),
];

function statusLines({ updateStatus }: Service, nowMs: number): readonly string[] {
  if (updateStatus === undefined) return [];
  const { state, startedAt, completedAt, message } = updateStatus;
  const ago = (time: typeof startedAt): string | undefined =>
    time && `${ageText(nowMs - millisOf(time))} ago`;
  return section('UpdateStatus', [
    ...entry(1, 'State', wordFor(UpdateStatusUpdateState, state).replaceAll('-', '_')),
    ...entry(1, 'Started', ago(startedAt)),
    ...entry(1, 'Completed', ago(completedAt)),
    ...entry(1, 'Message', message),
  ]);
}

function placementLines({ spec }: Service): readonly string[] {
  const { constraints = [], preferences = [], maxReplicas = 0 } = spec.task.placement ?? {};
  const preferred = preferences.map(({ preference }) =>
    preferenceText(preference?.value.spreadDescriptor ?? ''),
  );
  return [
    'Placement:',
    ...entry(1, 'Constraints', constraints.length === 0 ? '' : `[${constraints.join(' ')}]`),
    ...entry(1, 'Preferences', preferred.join(' ')),
    ...entry(1, 'Max Replicas Per Node', maxReplicas === 0 ? '' : maxReplicas),
  ];
}

function updateLines(
  title: string,
  spec: ServiceSpec,
  part: 'update' | 'rollback',
): readonly string[] {
  const config = updateConfigOf(spec, part);
  if (config === undefined) return [];
  const { parallelism, delay, failureAction, maxFailureRatio } = config;
  const { monitor } = spec[part] ?? withDefaults(spec)[part] ?? DEFAULT_UPDATE_CONFIG;
  return section(title, [
    ...entry(1, 'Parallelism', parallelism),
    ...entry(1, 'Delay', delay.seconds + delay.nanos === 0 ? '' : durationText(delay)),
    ...entry(1, 'On failure', wordFor(UpdateConfigFailureAction, failureAction)),
    ...entry(1, 'Monitoring Period', monitor && durationText(monitor)),
    ...entry(1, 'Max failure ratio', maxFailureRatio),
    ...entry(1, `${capitalized(part)} order`, wordFor(UpdateConfigUpdateOrder, config.order)),
  ]);
}

function containerLines(container: ContainerSpec): readonly string[] {
  const { image, command, args, env, dir, user, init, mounts, secrets, configs } = container;
  const files = [
    { title: 'Configs', list: configs.map((c) => ({ name: c.configName, target: c.target })) },
    { title: 'Secrets', list: secrets.map((s) => ({ name: s.secretName, target: s.target })) },
  ];
  return [
    'ContainerSpec:',
    ...entry(1, 'Image', image),
    ...entry(1, 'Command', command.join(' ')),
    ...entry(1, 'Args', args.join(' ')),
    ...entry(1, 'Env', env.join(' ')),
    ...entry(1, 'Dir', dir),
    ...entry(1, 'User', user),
    ...entry(1, 'Init', init?.value),
    ...section(
      'Mounts',
      mounts.flatMap((mount) => [
        ...entry(1, 'Target', mount.target),
        ...entry(2, 'Source', mount.source),
        ...entry(2, 'ReadOnly', mount.readonly),
        ...entry(2, 'Type', wordFor(MountType, mount.type)),
      ]),
    ),
    ...files.flatMap(({ title, list }) =>
      section(
        title,
        list.flatMap(({ name, target }) => [
          ...entry(1, 'Target', target?.case === 'file' ? target.value.name : 'runtime'),
          ...entry(2, 'Source', name),
        ]),
      ),
    ),
  ];
}

function resourceLines(title: string, resources: Resources | undefined): readonly string[] {
  const { nanoCpus = 0, memoryBytes = 0 } = resources ?? {};
  return section(title, [
    ...entry(2, 'CPU', nanoCpus === 0 ? '' : nanoCpus / 1e9),
    ...entry(2, 'Memory', memoryBytes === 0 ? '' : sizeText(memoryBytes, 'docker')),
  ]);
}

const portLines = (port: PortConfig): readonly string[] => [
  ` PublishedPort = ${port.publishedPort}`,
  `  Protocol = ${wordFor(PortConfigProtocol, port.protocol)}`,
  `  TargetPort = ${port.targetPort}`,
  `  PublishMode = ${wordFor(PortConfigPublishMode, port.publishMode)}`,
];

type PrettyOptions = {
  /** Those of the cluster, for their names. */
  readonly networks: readonly Network[];
  readonly nowMs: number;
  readonly condition?: Condition | undefined;
  readonly showsDefaults?: boolean | undefined;
};

export function prettyService(
  service: Service,
  { networks, nowMs, condition, showsDefaults }: PrettyOptions,
): string {
  const spec = showsDefaults === true ? withDefaults(service.spec) : service.spec;
  const { resources, logDriver } = spec.task;
  const names = new Map(networks.map((network) => [network.id, network.spec.annotations.name]));
  const attached = spec.task.networks.map(({ target }) => names.get(target) ?? target);
  const lines = [
    ...entry(0, 'ID', service.id),
    ...entry(0, 'Name', spec.annotations.name),
    ...labelLines('Labels', spec.annotations.labels),
    ...modeLines(service),
    ...(condition === undefined ? [] : conditionLines(condition)),
    ...statusLines(service, nowMs),
    ...placementLines(service),
    ...updateLines('UpdateConfig', spec, 'update'),
    ...updateLines('RollbackConfig', spec, 'rollback'),
    ...containerLines(containerOf(spec)),
    ...hostAccessLines(spec),
    ...section('Log Driver', [
      ...entry(1, 'Name', logDriver?.name),
      ...labelLines(' LogOpts', logDriver?.options ?? {}),
    ]),
    'Resources:',
    ...resourceLines(' Reservations', resources?.reservations),
    ...resourceLines(' Limits', resources?.limits),
    ...section('Networks', attached.length === 0 ? [] : [` ${attached.join(' ')}`]),
    ...entry(
      0,
      'Endpoint Mode',
      wordFor(EndpointSpecResolutionMode, spec.endpoint?.mode ?? EndpointSpecResolutionMode.VIP),
    ),
    ...section('Ports', portsOfService(service).flatMap(portLines)),
  ];
  return printedLines(lines);
}
