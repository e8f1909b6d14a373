/** Whether a name belongs to an ordinary stack, which can then neither become a preview nor be treated as one (PRV2). */
import { stackPolicyName } from '../../../shared/model/data/stack-policy.ts';
import { isPattern } from '../../../shared/model/previews.ts';
import { imageComponent } from '../../../shared/spec/image-names.ts';
import { stackOf } from '../../../shared/stack/labels.ts';
import type { View } from '../../cluster/store/view.ts';
import { imageRecords } from '../../workloads/images/stored.ts';
import { isPreview } from '../../workloads/previews/stored.ts';
import { liveLock } from '../../workloads/releases/locks.ts';
import { RELEASE } from '../../workloads/releases/stored.ts';
import { VARIABLES } from '../../workloads/variables/stored.ts';
import { formerFilesOf } from '../../workloads/volumes/node-data/former-files.ts';
import { volumePolicies, volumeRecords } from '../../workloads/volumes/stored.ts';
import { allTokens } from './stored.ts';

const isName = (stack: string): boolean => !isPattern(stack);

/** What the ordinary stack of this name has, such as `services`. Empty for a preview, and for a name that is free. */
export function ordinaryParts(view: View, name: string, nowMs: number): readonly string[] {
  if (isPreview(view, name)) return [];
  const owners: Readonly<Record<string, readonly (string | undefined)[]>> = {
    services: [...view.services.all()].map(stackOf),
    networks: [...view.networks.all()].map(stackOf),
    secrets: [...view.secrets.all()].map(stackOf),
    configs: [...view.configs.all()].map(stackOf),
    volumes: volumeRecords.all(view).map(({ value }) => value.stack),
    images: imageRecords(view).map((image) => /^(.*?)\//.exec(image.name)?.[1]),
    releases: RELEASE.all(view).map(({ release }) => release.stack),
    variables: VARIABLES.all(view)
      .map(({ stack }) => stack)
      .filter(isName),
    tokens: allTokens(view)
      .map(({ stack }) => stack)
      .filter(isName),
  };
  // Stacks such as `Shop-PR-1` and `shop-pr-1` would share the names of their images.
  const parts = Object.entries(owners).flatMap(([part, stacks]) =>
    stacks.some((stack) => stack !== undefined && imageComponent(stack) === name) ? part : [],
  );
  if (volumePolicies.find(view, stackPolicyName(name)).length > 0) parts.push('backup settings');
  if (formerFilesOf(view, name).length > 0) parts.push('written files');
  const action = liveLock(view, name, nowMs)?.holder.action ?? 'removal';
  return action === 'removal' ? parts : [...parts, `a running ${action}`];
}

export const ordinaryText = (name: string, parts: readonly string[]): string =>
  `${name} is not a preview, but an ordinary stack with ${parts.join(', ')}`;
