/** `/nodes`. */
import { findNode } from '../../../../shared/client/lookup.ts';
import { nodeSpecOf } from '../../../../shared/docker-api/from-docker.ts';
import { keepOwnLabels } from '../../../../shared/docker-api/own-labels.ts';
import { nodeJson } from '../../../../shared/docker-api/to-docker.ts';
import { NodeSpecMembership } from '../../../../shared/wire/gen/specs.ts';
import { NodeRole } from '../../../../shared/wire/gen/types.ts';
import type { Handler, Route } from '../handler.ts';
import { commonFilters, enumFilter, labelFilter, translated, versionOf } from './objects.ts';
import { empty, json } from '../responses.ts';

const list: Handler = async ({ query }, { cluster }) => {
  const sent = query.filters(['name', 'id', 'label', 'role', 'membership', 'node.label']);
  const filters = {
    ...commonFilters(sent),
    nodeLabels: labelFilter(sent, 'node.label'),
    roles: enumFilter(sent, 'role', NodeRole),
    memberships: enumFilter(sent, 'membership', NodeSpecMembership),
  };
  const { nodes } = await cluster.control.ListNodes({ filters });
  return json(nodes.map(nodeJson));
};

const inspect: Handler = async ({ param }, { cluster }) =>
  json(nodeJson(await findNode(cluster.control, param('id'))));

const update: Handler = async (request, { cluster: { control } }) => {
  const { version } = request;
  const nodeVersion = versionOf(request, 'node');
  const { id, spec: stored } = await findNode(control, request.param('id'));
  const sent = translated(request, (body) => nodeSpecOf(body, { version, stored }));
  // The Docker CLI always edits the spec that it read, so it leaves out a label only for `--label-rm`.
  const isCli = request.headers['user-agent']?.startsWith('Docker-Client/') === true;
  const spec = isCli ? sent : keepOwnLabels(sent, stored);
  await control.UpdateNode({ nodeId: id, nodeVersion, spec });
  return empty(200);
};

const remove: Handler = async ({ param, query }, { cluster: { control } }) => {
  const { id } = await findNode(control, param('id'));
  await control.RemoveNode({ nodeId: id, force: query.flag('force') });
  return empty(200);
};

export const NODE_ROUTES: readonly Route[] = [
  { method: 'GET', path: '/nodes', handle: list, readOnly: true, cached: 'on-sole-manager' },
  {
    method: 'GET',
    path: '/nodes/{id}',
    handle: inspect,
    readOnly: true,
    cached: 'on-sole-manager',
  },
  { method: 'POST', path: '/nodes/{id}/update', handle: update },
  { method: 'DELETE', path: '/nodes/{id}', handle: remove },
];
