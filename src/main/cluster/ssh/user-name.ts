/** The name of the user who runs this process. */
import { userInfo } from 'node:os';

export function userName(): string {
  try {
    return userInfo().username;
  } catch {
    // A container may run with a user ID that has no name.
    return `uid-${process.getuid?.()}`;
  }
}
