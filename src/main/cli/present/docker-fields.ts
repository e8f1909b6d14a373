/**
 * Objects for `--format` templates, under the names of Docker's API. Unlike the API's JSON they have every field,
 * empty or not, and times and durations are text.
 */
import { dockerName } from '../../../shared/docker-api/names.ts';
import { allocatedSpec } from '../../../shared/docker-api/to-docker.ts';
import { isRecord } from '../../../shared/kit/is-record.ts';
import { ENUMS, type FieldRow, MESSAGES } from '../../../shared/wire/gen/descriptor.ts';
import { Network } from '../../../shared/wire/gen/objects.ts';
import type { Codec } from '../../../shared/wire/runtime.ts';
import type { TemplateRecord, TemplateValue } from '../../../shared/template/values.ts';
import { goName } from './docker-names.ts';
import { groupKey, scalarJson, shownValue, timeText } from '../../../shared/spec/message-json.ts';

const PREFIX = 'docker.swarmkit.v1.';

/** Templates were released with our own names for these keys, which differ from Docker's. */
const RELEASED_NAMES: ReadonlySet<string> = new Set(
  `apparmor assignedGenericResources attachment caCert caConfig createmountpoint csiInfo defaultAddressPool
  driverConfig externalCas generic ipam ipv6Enabled nocopy nonrecursive pidsLimit readonly readonlyforcerecursive
  readonlynonrecursive selinuxContext signingCaCert signingCaKey url vxlanUdpPort`.split(/\s+/),
);

const nameOf = (message: string, key: string): string =>
  (RELEASED_NAMES.has(key) ? undefined : dockerName(message, key)) ?? goName(key);

/** Messages whose fields appear in the message that contains them. */
const MERGED: ReadonlySet<string> = new Set(['Meta', 'Annotations']);

function valueOf(type: string, value: unknown): TemplateValue {
  const short = type.replace(PREFIX, '');
  const rows = MESSAGES[type];
  // Times and spans are texts, as everywhere here.
  if (rows !== undefined && type.startsWith(PREFIX)) {
    return isRecord(value) ? fieldsOf(short, rows, value) : null;
  }
  if (value instanceof Uint8Array) return Buffer.from(value).toString('base64');
  const json = scalarJson(type, value);
  if (ENUMS[type] === undefined || typeof json !== 'string') {
    return typeof json === 'object' ? null : json;
  }
  const word = json.replace(/^isolation-/, '');
  return short === 'UpdateStatus.UpdateState' ? word.replaceAll('-', '_') : word;
}

function fieldsOf(
  message: string,
  rows: readonly FieldRow[],
  value: Readonly<Record<string, unknown>>,
): TemplateRecord {
  const fields: Record<string, TemplateValue> = {};
  const modes: Record<string, TemplateValue> = {};
  for (const [, key, , type, label] of rows) {
    const name = nameOf(message, key);
    if (label.startsWith('oneof:')) {
      const chosen = value[groupKey(label)];
      const isChosen = isRecord(chosen) && chosen['case'] === key;
      const into = message === 'ServiceSpec' ? modes : fields;
      into[name] = isChosen ? valueOf(type, chosen['value']) : null;
    } else if (MERGED.has(type.replace(PREFIX, '')) && key !== 'serviceAnnotations') {
      Object.assign(fields, valueOf(type, value[key]));
    } else fields[name] = repeated(type, label, shownValue(key, value[key]));
  }
  return message === 'ServiceSpec' ? { ...fields, Mode: modes } : fields;
}

function repeated(type: string, label: string, value: unknown): TemplateValue {
  if (label === 'repeated' && Array.isArray(value)) return value.map((item) => valueOf(type, item));
  if (label !== 'map' || !isRecord(value)) return valueOf(type, value);
  const of = /^map<[^,]+,\s*(.+)>$/.exec(type)?.[1] ?? '';
  return new Map(Object.entries(value).map(([key, item]) => [key, valueOf(of, item)]));
}

export const dockerFields = <T>(codec: Codec<T>, object: T): TemplateValue =>
  codec.name === Network.name && isNetwork(object)
    ? networkFields(object)
    : valueOf(codec.name, object);

const isNetwork = (object: unknown): object is Network =>
  isRecord(object) && 'driverState' in object;

/** A network is the one object that Docker's API does not show as the swarm has it. */
function networkFields(network: Network): TemplateRecord {
  const { id, meta } = network;
  const spec = allocatedSpec(network);
  const configs = spec.ipam?.configs ?? [];
  return {
    Name: spec.annotations.name,
    ID: id,
    Id: id,
    Created: meta.createdAt === undefined ? '' : timeText(meta.createdAt),
    Scope: 'swarm',
    Driver: spec.driverConfig?.name ?? '',
    EnableIPv6: spec.ipv6Enabled,
    IPAM: {
      Driver: spec.ipam?.driver?.name || 'default',
      Config: configs.map(({ subnet, range, gateway }) => ({
        Subnet: subnet,
        IPRange: range,
        Gateway: gateway,
      })),
    },
    Internal: spec.internal,
    Attachable: spec.attachable,
    Ingress: spec.ingress,
    Options: new Map(Object.entries(spec.driverConfig?.options ?? {})),
    Labels: new Map(Object.entries(spec.annotations.labels)),
  };
}
