/** `/secrets`. The control API returns neither their data nor the internal ones. */
import { DIGEST_LABEL } from '../../../../shared/client/deploy/versions.ts';
import { findSecret } from '../../../../shared/client/lookup.ts';
import { secretSpecOf } from '../../../../shared/docker-api/from-docker.ts';
import { keepOwnLabels } from '../../../../shared/docker-api/own-labels.ts';
import { secretJson } from '../../../../shared/docker-api/to-docker.ts';
import type { Secret } from '../../../../shared/wire/gen/objects.ts';
import type { Handler, Route } from '../handler.ts';
import { commonFilters, translated, versionOf } from './objects.ts';
import { empty, json } from '../responses.ts';

/** With a secret's salt and hash, a read-only client could guess a password offline. */
function shown(secret: Secret, readOnly: boolean): Secret {
  if (!readOnly) return secret;
  const { spec } = secret;
  const { [DIGEST_LABEL]: _, ...labels } = spec.annotations.labels;
  return { ...secret, spec: { ...spec, annotations: { ...spec.annotations, labels } } };
}

const list: Handler = async ({ query, readOnly }, { cluster }) => {
  const sent = query.filters(['names', 'name', 'id', 'label']);
  const filters = { ...commonFilters(sent), names: sent.get('names') };
  const { secrets } = await cluster.control.ListSecrets({ filters });
  return json(secrets.map((secret) => secretJson(shown(secret, readOnly))));
};

const inspect: Handler = async ({ param, readOnly }, { cluster }) =>
  json(secretJson(shown(await findSecret(cluster.control, param('id')), readOnly)));

const create: Handler = async (request, { cluster }) => {
  const spec = translated(request, (body) => secretSpecOf(body, { version: request.version }));
  const { secret } = await cluster.control.CreateSecret({ spec });
  return json({ ID: secret?.id }, 201);
};

const update: Handler = async (request, { cluster: { control } }) => {
  const sent = translated(request, (body) => secretSpecOf(body, { version: request.version }));
  const secretVersion = versionOf(request, 'secret');
  const { id, spec: stored } = await findSecret(control, request.param('id'));
  await control.UpdateSecret({ secretId: id, secretVersion, spec: keepOwnLabels(sent, stored) });
  return empty(200);
};

const remove: Handler = async ({ param }, { cluster: { control } }) => {
  const { id } = await findSecret(control, param('id'));
  await control.RemoveSecret({ secretId: id });
  return empty(204);
};

export const SECRET_ROUTES: readonly Route[] = [
  { method: 'GET', path: '/secrets', handle: list, readOnly: true, cached: true },
  { method: 'GET', path: '/secrets/{id}', handle: inspect, readOnly: true, cached: true },
  { method: 'POST', path: '/secrets/create', handle: create },
  { method: 'POST', path: '/secrets/{id}/update', handle: update },
  { method: 'DELETE', path: '/secrets/{id}', handle: remove },
];
