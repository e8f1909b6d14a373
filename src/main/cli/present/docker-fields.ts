/**
 * Objects with the fields that Docker's API gives them, for templates that were written for Docker. Both come
 * from the same schema, so names follow from it but for a few; every field is there, empty or not.
 */
import { ENUMS, type FieldRow, MESSAGES } from '../../../shared/wire/gen/descriptor.ts';
import { Network } from '../../../shared/wire/gen/objects.ts';
import type { Codec } from '../../../shared/wire/runtime.ts';
import type { TemplateRecord, TemplateValue } from '../../../shared/template/values.ts';
import { goName } from './docker-names.ts';
import { groupKey, scalarJson, shownValue, timeText } from '../../../shared/spec/message-json.ts';

const PREFIX = 'docker.swarmkit.v1.';

/** Fields that are called something else there, by message and key. */
const NAMES: Readonly<Record<string, string>> = {
  'ServiceSpec.task': 'TaskTemplate',
  'ServiceSpec.update': 'UpdateConfig',
  'ServiceSpec.rollback': 'RollbackConfig',
  'ServiceSpec.endpoint': 'EndpointSpec',
  'TaskSpec.container': 'ContainerSpec',
  'TaskSpec.restart': 'RestartPolicy',
  'TaskStatus.container': 'ContainerStatus',
  'Task.networks': 'NetworksAttachments',
  'NodeSpec.desiredRole': 'Role',
  'NetworkAttachmentConfig.driverAttachmentOpts': 'DriverOpts',
  'HealthConfig.test': 'Test',
  'ContainerSpec.pidsLimit': 'PidsLimit',
};
/** Messages whose fields stand in the one that has them. */
const MERGED: ReadonlySet<string> = new Set(['Meta', 'Annotations']);

const isRecord = (value: unknown): value is Readonly<Record<string, unknown>> =>
  typeof value === 'object' && value !== null;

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
    const name = NAMES[`${message}.${key}`] ?? goName(key);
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
function networkFields({ id, meta, spec, driverState, ipam }: Network): TemplateRecord {
  const configs = (ipam ?? spec.ipam)?.configs ?? [];
  return {
    Name: spec.annotations.name,
    ID: id,
    Id: id,
    Created: meta.createdAt === undefined ? '' : timeText(meta.createdAt),
    Scope: 'swarm',
    Driver: driverState?.name || (spec.driverConfig?.name ?? ''),
    EnableIPv6: spec.ipv6Enabled,
    IPAM: {
      Driver: (ipam ?? spec.ipam)?.driver?.name || 'default',
      Config: configs.map(({ subnet, range, gateway }) => ({
        Subnet: subnet,
        IPRange: range,
        Gateway: gateway,
      })),
    },
    Internal: spec.internal,
    Attachable: spec.attachable,
    Ingress: spec.ingress,
    Options: new Map(Object.entries(driverState?.options ?? spec.driverConfig?.options ?? {})),
    Labels: new Map(Object.entries(spec.annotations.labels)),
  };
}
