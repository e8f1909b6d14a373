/** A manager's `Releases` service. Its code is loaded by the first call. */
import { previewOfCall } from '../../../shared/rpc/preview-header.ts';
import { authorOf } from '../../cluster/rpc/author.ts';
import { type Handlers, implement, type Implementation } from '../../cluster/rpc/service.ts';
import type { ReleasesContext } from './context.ts';

const releases = () => import('./service.ts');
const room = () => import('./room.ts');
const locks = () => import('./locks.ts');

/** @param ofData the calls that also need the stack's volumes */
export function releasesService(
  manager: ReleasesContext,
  ofData: Partial<Handlers<'Releases'>> = {},
): Implementation {
  const context = { ...manager, failedDeploys: new Map<string, number>() };
  return implement('Releases', {
    ...ofData,
    ListReleases: async ({ stack }) => (await releases()).list(context, stack),
    GetRelease: async (request) => (await releases()).get(context, request),
    ListBuildArguments: async (request) => (await releases()).listBuildArguments(context, request),
    GetRoom: async (request, _caller, call) =>
      (await room()).getRoom(context, request, previewOfCall(call) === request.stack),
    MakeRoom: async (request) => (await room()).makeRoom(context, request),
    LockStack: async (request, caller, call) =>
      (await locks()).lock(
        context,
        { ...request, author: authorOf(caller, call) ?? request.author },
        previewOfCall(call),
      ),
    UnlockStack: async (request) => (await locks()).unlock(context, request),
    BeginRelease: async (request) => (await releases()).begin(context, request),
    UpdateRelease: async (request) => (await releases()).update(context, request),
    RemoveReleases: async (request) => (await releases()).removeAll(context, request),
  });
}
