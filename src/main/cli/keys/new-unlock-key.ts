/** Gives the cluster a new unlock key (CTL54). */
import { randomBytes } from 'node:crypto';
import { fstatSync, statSync } from 'node:fs';
import { devNull } from 'node:os';
import type { Cluster } from '../../../shared/client/cluster.ts';
import { managerFeatures } from '../../../shared/client/features.ts';
import { theCluster } from '../../../shared/client/lookup.ts';
import { whyOf } from '../../../shared/kit/why.ts';
import { UNLOCK_KEY_BYTES, unlockKeyText } from '../../../shared/model/unlock-key.ts';
import { CommandError } from '../command-error.ts';
import { unlockKeyHelp } from '../present/unlock-key.ts';
import { writeData } from '../terminal/terminal.ts';

const UNCERTAIN =
  'Warning: the managers may or may not use the new key. Keep it and any earlier one until "skein cluster unlock-key" shows which applies\n';

const DISCARDED =
  'Warning: the new unlock key goes to /dev/null. Save it with "skein cluster unlock-key" before the managers restart, or they stay locked\n';

const isDiscarded = (to: 'out' | 'err'): boolean =>
  fstatSync(to === 'out' ? 1 : 2).rdev === statSync(devNull).rdev;

/** Of this manager and the leader, through which the call passes. */
const acceptsKey = async (cluster: Cluster): Promise<boolean> =>
  (await managerFeatures(cluster)).every(
    ({ leader, features }, index) => (index > 0 && !leader) || features.includes('unlock-key'),
  );

/**
 * Enables autolock with a new key. The key is printed first, because it cannot be fetched once the managers have
 * restarted. A Docker Engine as leader generates the key itself.
 */
export async function setNewUnlockKey(
  cluster: Cluster,
  to: 'out' | 'err',
  textOf: (key: string) => string = unlockKeyHelp,
): Promise<void> {
  const print = (key: Uint8Array): Promise<void> =>
    writeData(Buffer.from(textOf(unlockKeyText(key))), to);
  if (isDiscarded(to)) await writeData(Buffer.from(DISCARDED), to === 'out' ? 'err' : 'out');
  if (!(await acceptsKey(cluster))) {
    const { id, meta, spec } = await theCluster(cluster.control);
    await cluster.control.UpdateCluster({
      clusterId: id,
      clusterVersion: meta.version,
      spec: { ...spec, encryptionConfig: { autoLockManagers: true } },
      rotation: { managerUnlockKey: spec.encryptionConfig.autoLockManagers },
    });
    await print((await cluster.authority.GetUnlockKey({})).unlockKey);
    return;
  }
  const unlockKey = randomBytes(UNLOCK_KEY_BYTES);
  await print(unlockKey).catch((error: unknown) => {
    throw new CommandError(`cannot print the new unlock key, so it was not set: ${whyOf(error)}`);
  });
  try {
    await cluster.operator.SetUnlockKey({ unlockKey });
  } catch (error) {
    await writeData(Buffer.from(UNCERTAIN), 'err');
    throw error;
  }
}
