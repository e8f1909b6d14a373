/** `/swarm`. A node's membership is set by how its process is started, so this API cannot change it. */
import { theCluster } from '../../../../shared/client/lookup.ts';
import { clusterSpecOf, unlockKeyOf } from '../../../../shared/docker-api/from-docker.ts';
import { keepOwnLabels } from '../../../../shared/docker-api/own-labels.ts';
import { clusterJson } from '../../../../shared/docker-api/to-docker.ts';
import { unlockKeyText } from '../../../../shared/model/unlock-key.ts';
import { ApiError } from '../errors.ts';
import type { Handler, Route } from '../handler.ts';
import { translated, versionOf } from './objects.ts';
import { empty, json } from '../responses.ts';

const inspect: Handler = async ({ readOnly }, { cluster: { control } }) => {
  const cluster = await theCluster(control);
  const { worker = '', manager = '' } = readOnly ? {} : cluster.rootCa.joinTokens;
  return json({ ...clusterJson(cluster), JoinTokens: { Worker: worker, Manager: manager } });
};

const update: Handler = async (request, { cluster: { control } }) => {
  const { query, version } = request;
  const clusterVersion = versionOf(request, 'swarm');
  const { id, spec: stored } = await theCluster(control);
  const sent = translated(request, (body) => clusterSpecOf(body, { version, stored }));
  const name = sent.annotations.name || stored.annotations.name;
  await control.UpdateCluster({
    clusterId: id,
    clusterVersion,
    spec: keepOwnLabels({ ...sent, annotations: { ...sent.annotations, name } }, stored),
    rotation: {
      workerJoinToken: query.flag('rotateWorkerToken'),
      managerJoinToken: query.flag('rotateManagerToken'),
      managerUnlockKey: query.flag('rotateManagerUnlockKey'),
    },
  });
  return empty(200);
};

const unlockKey: Handler = async (_request, { cluster }) => {
  const { unlockKey: key } = await cluster.authority.GetUnlockKey({});
  return json({ UnlockKey: key.length === 0 ? '' : unlockKeyText(key) });
};

const alreadyJoined: Handler = () => {
  throw new ApiError(
    503,
    'This node is already part of a swarm. Use "docker swarm leave" to leave this swarm and join another one.',
  );
};

const leave: Handler = () => {
  throw new ApiError(
    503,
    'cannot leave the swarm: a Skein node is a member as long as its process runs. ' +
      'Demote the node, stop its process, and remove it with "docker node rm" on another manager',
  );
};

const unlock: Handler = async (request, { cluster, node }) => {
  const key = translated(request, unlockKeyOf);
  if (node().role !== 'locked') throw new ApiError(409, 'swarm is not locked');
  await cluster.operations.Unlock({ unlockKey: key });
  return empty(200);
};

export const SWARM_ROUTES: readonly Route[] = [
  { method: 'GET', path: '/swarm', handle: inspect, readOnly: true },
  { method: 'GET', path: '/swarm/unlockkey', handle: unlockKey },
  { method: 'POST', path: '/swarm/update', handle: update },
  { method: 'POST', path: '/swarm/init', handle: alreadyJoined, anyNode: true },
  { method: 'POST', path: '/swarm/join', handle: alreadyJoined, anyNode: true },
  { method: 'POST', path: '/swarm/leave', handle: leave, anyNode: true },
  { method: 'POST', path: '/swarm/unlock', handle: unlock, anyNode: true },
];
