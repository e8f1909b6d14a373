/** `/services`, except for their logs. */
import { randomBytes } from 'node:crypto';
import type { Control } from '../../../../shared/client/cluster.ts';
import {
  runtimeOf,
  serviceSpecOf,
  withKeptDefaults,
} from '../../../../shared/docker-api/from-docker.ts';
import { withOwnLabels } from '../../../../shared/docker-api/own-labels.ts';
import { serviceJson, serviceJsonWithDefaults } from '../../../../shared/docker-api/to-docker.ts';
import { serviceUpdate } from '../../../../shared/docker-api/updates.ts';
import { containerOf, withContainer } from '../../../../shared/spec/edit.ts';
import type { Service } from '../../../../shared/wire/gen/objects.ts';
import type { ServiceSpec } from '../../../../shared/wire/gen/specs.ts';
import { ApiError } from '../errors.ts';
import type { Handler, Request, Route } from '../handler.ts';
import { serviceOf } from './lookup.ts';
import { commonFilters, translated, versionOf } from './objects.ts';
import { empty, json } from '../responses.ts';
import { withNetworkIds } from './service-networks.ts';
import {
  createService,
  updateService,
  type Review,
  reviewBy,
} from '../../../../shared/client/service-writes.ts';
import { warningText } from '../../../../shared/client/consequences/check.ts';
import { singleLine } from '../../../../shared/kit/message-lines.ts';

const STATUS_SINCE = 41;

const MODES = {
  replicated: 'replicated',
  global: 'global',
  replicatedJob: 'replicated-job',
  globalJob: 'global-job',
} as const;

async function withStatuses(control: Control, services: readonly Service[]): Promise<unknown[]> {
  const ids = services.map(({ id }) => id);
  const { statuses } = await control.ListServiceStatuses({ services: ids });
  const byId = new Map(statuses.map((status) => [status.serviceId, status]));
  return services.map((service) => {
    const { runningTasks = 0, desiredTasks = 0, completedTasks = 0 } = byId.get(service.id) ?? {};
    const ServiceStatus = {
      RunningTasks: runningTasks,
      DesiredTasks: desiredTasks,
      CompletedTasks: completedTasks,
    };
    return Object.assign(serviceJson(service), { ServiceStatus });
  });
}

const list: Handler = async ({ query, version }, { cluster: { control } }) => {
  const filters = query.filters(['name', 'id', 'label', 'mode', 'runtime']);
  const runtimes = filters.has('runtime') ? filters.get('runtime') : ['container'];
  const found = await control.ListServices({ filters: { ...commonFilters(filters), runtimes } });
  const modes = filters.get('mode');
  const services = found.services.filter(
    ({ spec: { mode } }) => modes.length === 0 || (mode && modes.includes(MODES[mode.case])),
  );
  const hasStatus = version >= STATUS_SINCE && query.flag('status');
  return json(hasStatus ? await withStatuses(control, services) : services.map(serviceJson));
};

const inspect: Handler = async ({ param, query }, { cluster }) => {
  const service = await serviceOf(cluster.control, param('id'));
  return json(
    query.flag('insertDefaults') ? serviceJsonWithDefaults(service) : serviceJson(service),
  );
};

function withSentAuth(spec: ServiceSpec, { headers }: Request): ServiceSpec | undefined {
  const registryAuth = headers['x-registry-auth'];
  if (typeof registryAuth !== 'string' || registryAuth === '') return undefined;
  return withContainer(spec, { pullOptions: { registryAuth } });
}

/** Docker's CLI prints these as they are. It has no way to consent, so a danger only warns. */
const addTo = (texts: string[]): Review =>
  reviewBy({
    acceptsDangers: true,
    onWarnings: (found) => void texts.push(...found.map((each) => singleLine(warningText(each)))),
  });

const create: Handler = async (request, context) => {
  const sent = translated(request, (body) => serviceSpecOf(body, { version: request.version }));
  const name = sent.annotations.name || `service_${randomBytes(4).toString('hex')}`;
  const labels = withOwnLabels(sent.annotations.labels, {});
  const named = { ...sent, annotations: { ...sent.annotations, name, labels } };
  const spec = await withNetworkIds(withSentAuth(named, request) ?? named, request, context);
  const warnings: string[] = [];
  const { id } = await createService(context.cluster, spec, addTo(warnings));
  return json({ ID: id, Warnings: warnings.length === 0 ? null : warnings }, 201);
};

/** The spec already has the credentials of the stored one. */
function withStoredAuth(spec: ServiceSpec, { previousSpec }: Service, from: string): ServiceSpec {
  if (from === '' || from === 'spec') return spec;
  if (from !== 'previous-spec') throw new ApiError(500, 'unsupported registryAuthFrom value');
  if (previousSpec === undefined) throw new ApiError(500, 'service does not have a previous spec');
  return withContainer(spec, { pullOptions: containerOf(previousSpec).pullOptions });
}

function isRollback(word: string): boolean {
  if (word === '' || word === 'none') return false;
  if (word === 'previous') return true;
  throw new ApiError(500, `unrecognized rollback option ${word}`);
}

const update: Handler = async (request, context) => {
  const { control } = context.cluster;
  const { query, version } = request;
  const serviceVersion = versionOf(request, 'service');
  const service = await serviceOf(control, request.param('id'));
  const stored = service.spec;
  const sent = translated(request, (body) => serviceSpecOf(body, { version, stored }));
  const authorized =
    withSentAuth(sent, request) ?? withStoredAuth(sent, service, query.get('registryAuthFrom'));
  const resolved = await withNetworkIds(authorized, request, context, stored);
  const { spec, warnings: ofSpec } = serviceUpdate(
    resolved,
    stored,
    runtimeOf(request.json()) !== '',
  );
  const rollback = isRollback(query.get('rollback'));
  const warnings = [...ofSpec];
  await updateService(
    context.cluster,
    service,
    {
      spec: withKeptDefaults(spec, stored, request.json()),
      rollback,
      isLenient: true,
      version: serviceVersion,
    },
    addTo(warnings),
  );
  return json({ Warnings: warnings.length === 0 ? null : warnings });
};

const remove: Handler = async ({ param }, { cluster: { control } }) => {
  const { id } = await serviceOf(control, param('id'));
  await control.RemoveService({ serviceId: id });
  return empty(200);
};

export const SERVICE_ROUTES: readonly Route[] = [
  { method: 'GET', path: '/services', handle: list, readOnly: true, cached: true },
  { method: 'GET', path: '/services/{id}', handle: inspect, readOnly: true, cached: true },
  { method: 'POST', path: '/services/create', handle: create },
  { method: 'POST', path: '/services/{id}/update', handle: update },
  { method: 'DELETE', path: '/services/{id}', handle: remove },
];
