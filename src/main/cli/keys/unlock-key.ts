/** Reads the unlock key that a user typed. */
import { parseUnlockKey, UNLOCK_KEY_PREFIX } from '../../../shared/model/unlock-key.ts';
import { CommandError } from '../command-error.ts';

/** @throws CommandError for a text that is no such key */
export function unlockKeyOf(text: string): Uint8Array {
  const key = parseUnlockKey(text);
  if (key !== undefined) return key;
  throw new CommandError(
    `invalid unlock key: expected ${UNLOCK_KEY_PREFIX} followed by 43 characters`,
  );
}
