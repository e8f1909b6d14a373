/** Refuses the specs that would take a deployer out of its stack. */
import { deepEqual } from '../../../../shared/kit/deep-equal.ts';
import { mountsOf, withSocketGuard } from '../../../../shared/model/tasks/docker-socket.ts';
import { MOUNT_LABELS } from '../../../../shared/model/data/mount-labels.ts';
import { MTU_OPTION } from '../../../../shared/model/networks/network-mtu.ts';
import { hasRuntime } from '../../../../shared/model/nodes/node-fit.ts';
import { RUNTIME_LABEL } from '../../../../shared/model/nodes/plugins.ts';
import { OWN_OBJECTS_ADVICE } from '../../../../shared/model/previews.ts';
import { Code, RpcError } from '../../../../shared/rpc/errors.ts';
import { secretPrefixOf } from '../../../../shared/stack/labels.ts';
import {
  type ConfigSpec,
  NetworkSpec,
  type SecretSpec,
  type ServiceSpec,
} from '../../../../shared/wire/gen/specs.ts';
import { type Finding, unlessAllowed, unlessOwn } from './finding.ts';
import { labelFindings } from './labels.ts';
import type { Ownership } from './ownership.ts';
import { checkQuota } from './quota.ts';
import { serviceFindings } from './service-spec.ts';

const SHOWN_MAX = 8;
const TEXT_MAX = 200;
/** Of a service's labels and of its mounts. Each may be compared with every other service. */
const ITEMS_MAX = 500;

function fixText(findings: readonly Finding[]): string {
  const fixes = new Set(findings.flatMap(({ fix }) => (fix === undefined ? [] : `"${fix}"`)));
  return fixes.size > 0
    ? `write ${[...fixes].join(' and ')}`
    : 'remove the setting with "KEY: !reset null", or replace it with "KEY: !override VALUE"';
}

function adviceFor(findings: readonly Finding[]): string {
  const settings = findings.filter(({ isShared }) => isShared !== true);
  return [
    ...(settings.length > 0 ? [`In the previews' Compose file, ${fixText(settings)}`] : []),
    ...(settings.length < findings.length ? [OWN_OBJECTS_ADVICE] : []),
  ].join('. ');
}

/** @throws RpcError PermissionDenied if there are any */
export function refuse({ token, isPreview }: Ownership, findings: readonly Finding[]): void {
  if (findings.length === 0) return;
  // A deploy derives this label from a bind mount, so the mount is named first.
  const texts = [...new Set(findings.map(({ text }) => text.slice(0, TEXT_MAX)))].toSorted(
    (a, b) =>
      Number(a.includes(MOUNT_LABELS.createPath)) - Number(b.includes(MOUNT_LABELS.createPath)),
  );
  const list = `${texts.slice(0, SHOWN_MAX).join(', ')}${texts.length > SHOWN_MAX ? ' and more' : ''}`;
  throw new RpcError(
    Code.PERMISSION_DENIED,
    isPreview
      ? `preview ${token.stack} may not have ${list}. ${adviceFor(findings)}`
      : `token ${token.name} is limited to stack ${token.stack}, and may not add or change ${list}; an admin must deploy this once`,
  );
}

const inStack = (own: Ownership, spec: Pick<ServiceSpec, 'annotations'>): readonly Finding[] =>
  unlessAllowed(own.has({ spec }), `${spec.annotations.name}, which is not in that stack`);

/** A task of the process executor runs on the host itself. */
function refuseProcesses({ view, subject }: Ownership, { annotations }: ServiceSpec): void {
  if (annotations.labels[RUNTIME_LABEL]) return;
  const node = [...view.nodes.all()].find(({ description }) =>
    hasRuntime(description?.engine?.plugins, 'process'),
  );
  if (node === undefined) return;
  throw new RpcError(
    Code.PERMISSION_DENIED,
    `${subject} may only run containers, but node ${node.description?.hostname} runs tasks as processes; ` +
      `add ${RUNTIME_LABEL}=docker to the service's deploy.labels`,
  );
}

/** @param stored what the spec replaces; its settings may be kept */
export function checkService(
  own: Ownership,
  wanted: ServiceSpec,
  stored?: ServiceSpec,
  isPlanned = false,
): void {
  refuse(own, inStack(own, wanted));
  const items = Math.max(
    Object.keys(wanted.annotations.labels).length,
    mountsOf(wanted.task).length,
  );
  refuse(
    own,
    unlessAllowed(items <= ITEMS_MAX, `a service with more than ${ITEMS_MAX} labels or mounts`),
  );
  const findingsOf = (spec: ServiceSpec) =>
    serviceFindings(withSocketGuard(spec), { own, spec, isPlanned });
  const kept = stored === undefined ? [] : findingsOf(stored);
  refuse(
    own,
    findingsOf(wanted).filter((found) => !kept.some((each) => deepEqual(each, found))),
  );
  refuseProcesses(own, wanted);
}

export function checkNetwork(own: Ownership, spec: NetworkSpec): void {
  const { annotations, driverConfig, ipam, ipv6Enabled, internal, attachable } = spec;
  const { name: driver = '', options = {} } = driverConfig ?? {};
  const plain = NetworkSpec.create({
    annotations,
    driverConfig,
    ipam,
    ipv6Enabled,
    internal,
    attachable,
  });
  // A subnet of the deployer's choice could take over a host's routes.
  const hasOwnAddresses =
    (ipam?.configs.length ?? 0) > 0 || (ipam?.driver?.name || 'default') !== 'default';
  refuse(own, [
    ...inStack(own, spec),
    ...unlessOwn(own.hasName(annotations.name), `the name ${annotations.name}`),
    ...labelFindings('network', annotations.labels, own.token.stack),
    ...unlessAllowed(['', 'overlay'].includes(driver), `the network driver ${driver}`),
    ...Object.keys({ ...options, ...ipam?.driver?.options }).flatMap((key) =>
      unlessAllowed(['encrypted', MTU_OPTION].includes(key), `the network option ${key}`),
    ),
    ...unlessAllowed(!hasOwnAddresses, 'a subnet'),
    ...unlessAllowed(
      deepEqual(spec, plain),
      "the ingress network or a host's network configuration",
    ),
  ]);
}

/** An update can change only the labels. */
export function checkPayloadLabels(own: Ownership, spec: SecretSpec | ConfigSpec): void {
  refuse(own, [
    ...inStack(own, spec),
    ...labelFindings('payload', spec.annotations.labels, own.token.stack),
  ]);
}

const withoutVersion = (name: string): string => name.replace(/-[\da-f]{8}$/, '');

export function checkNewPayload(
  own: Ownership,
  kind: 'secret' | 'config',
  spec: SecretSpec | ConfigSpec,
): void {
  checkPayloadLabels(own, spec);
  const { name } = spec.annotations;
  // An admin may have deployed it under a name without the stack's prefix.
  const isVersion = (): boolean =>
    [...own.view[`${kind}s`].all()].some(
      (each) =>
        own.has(each) && withoutVersion(each.spec.annotations.name) === withoutVersion(name),
    );
  const isOwn =
    own.hasName(name) || name.startsWith(secretPrefixOf(own.token.stack)) || isVersion();
  refuse(own, [
    ...unlessOwn(isOwn, `the name ${name}`),
    ...unlessAllowed(!('driver' in spec) || spec.driver === undefined, 'a secret driver'),
  ]);
  checkQuota(own, spec);
}
