/** `/configs`. */
import { findConfig } from '../../../../shared/client/lookup.ts';
import { configSpecOf } from '../../../../shared/docker-api/from-docker.ts';
import { keepOwnLabels } from '../../../../shared/docker-api/own-labels.ts';
import { configJson } from '../../../../shared/docker-api/to-docker.ts';
import type { Handler, Route } from '../handler.ts';
import { commonFilters, translated, versionOf } from './objects.ts';
import { empty, json } from '../responses.ts';

const list: Handler = async ({ query }, { cluster }) => {
  const sent = query.filters(['names', 'name', 'id', 'label']);
  const filters = { ...commonFilters(sent), names: sent.get('names') };
  const { configs } = await cluster.control.ListConfigs({ filters });
  return json(configs.map(configJson));
};

const inspect: Handler = async ({ param }, { cluster }) =>
  json(configJson(await findConfig(cluster.control, param('id'))));

const create: Handler = async (request, { cluster }) => {
  const spec = translated(request, (body) => configSpecOf(body, { version: request.version }));
  const { config } = await cluster.control.CreateConfig({ spec });
  return json({ ID: config?.id }, 201);
};

const update: Handler = async (request, { cluster: { control } }) => {
  const sent = translated(request, (body) => configSpecOf(body, { version: request.version }));
  const configVersion = versionOf(request, 'config');
  const { id, spec: stored } = await findConfig(control, request.param('id'));
  await control.UpdateConfig({ configId: id, configVersion, spec: keepOwnLabels(sent, stored) });
  return empty(200);
};

const remove: Handler = async ({ param }, { cluster: { control } }) => {
  const { id } = await findConfig(control, param('id'));
  await control.RemoveConfig({ configId: id });
  return empty(204);
};

export const CONFIG_ROUTES: readonly Route[] = [
  { method: 'GET', path: '/configs', handle: list, readOnly: true, cached: true },
  { method: 'GET', path: '/configs/{id}', handle: inspect, readOnly: true, cached: true },
  { method: 'POST', path: '/configs/create', handle: create },
  { method: 'POST', path: '/configs/{id}/update', handle: update },
  { method: 'DELETE', path: '/configs/{id}', handle: remove },
];
