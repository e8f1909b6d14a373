/** `/_ping`, from which clients learn the API version. */
import type { NodeState } from '../../../../shared/lanes/http.ts';
import type { Handler, Route } from '../handler.ts';

const SWARM_HEADER: Readonly<Record<NodeState['role'], string>> = {
  locked: 'locked',
  manager: 'active/manager',
  pending: 'pending',
  worker: 'active/worker',
};

const OK = Buffer.from('OK');

const handle: Handler = (_request, { node }) => ({
  status: 200,
  headers: {
    'Builder-Version': '2',
    'Cache-Control': 'no-cache, no-store, must-revalidate',
    'Content-Type': 'text/plain; charset=utf-8',
    Pragma: 'no-cache',
    Swarm: SWARM_HEADER[node().role],
  },
  body: OK,
});

export const PING_ROUTES: readonly Route[] = [
  { method: 'GET', path: '/_ping', handle, readOnly: true, anyNode: true },
  { method: 'HEAD', path: '/_ping', handle, readOnly: true, anyNode: true },
];
