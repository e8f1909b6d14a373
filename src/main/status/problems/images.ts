/** Registry logins whose helper fails, and services whose tasks run different images under one tag. */
import { skeinCommand } from '../../../shared/client/diagnosis/diagnosis.ts';
import { mixedImageText } from '../../../shared/client/registries.ts';
import type { MixedImage } from '../../../shared/wire/gen/registries.ts';
import { UpdateStatusUpdateState } from '../../../shared/wire/gen/types.ts';
import { allLogins } from '../../workloads/images/registries/stored.ts';
import type { View } from '../../cluster/store/view.ts';
import type { ProblemsContext, StoreContext } from './context.ts';
import { aboutService } from './services/describe.ts';
import type { Found, ProblemSource } from './source.ts';

const loginsIn = (view: View): Found[] =>
  allLogins(view)
    .filter(({ login }) => login.error !== '')
    .map(({ id, login: { host, helper, error } }) => ({
      code: 'registry-login',
      kind: 'registry',
      objectId: id,
      name: host,
      reason: `cannot renew the login: ${error}`,
      command: skeinCommand('registry', 'login', host, '--helper', helper),
    }));

export const failingLogins = ({ store }: StoreContext): ProblemSource => ({
  subject: 'the registry logins',
  read: () => ({ found: store.view(loginsIn) }),
});

const { UPDATING, ROLLBACK_STARTED } = UpdateStatusUpdateState;

function problemOf(view: View, mixed: MixedImage): Found[] {
  const service = view.services.get(mixed.serviceId);
  const state = service?.updateStatus?.state;
  if (service === undefined || state === UPDATING || state === ROLLBACK_STARTED) return [];
  const { name } = service.spec.annotations;
  return [
    {
      ...aboutService(service),
      code: 'mixed-images',
      tasks: mixed.variants.reduce((sum, { tasks }) => sum + tasks, 0),
      reason: mixedImageText(mixed),
      command: skeinCommand('service', 'update', '--resolve-image', 'always', name),
    },
  ];
}

export const mixedImages = (
  context: Pick<ProblemsContext, 'store' | 'mixedImages'>,
): ProblemSource => ({
  subject: "the tasks' images",
  hasStacks: true,
  notInConditions: true,
  pollMs: 30_000,
  read: async () => {
    const all = await context.mixedImages();
    return { found: context.store.view((view) => all.flatMap((each) => problemOf(view, each))) };
  },
});
