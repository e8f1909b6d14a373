/** Under load nearly all commits change only tasks, and most listeners need none of those. */

export type Interest = {
  /**
   * Skips the commits that change only tasks. Other commits still arrive complete. It is read for
   * each commit, so a getter can ask for tasks only while a feature is in use.
   */
  readonly ignoresTasks?: boolean | undefined;
};

export const IGNORE_TASKS: Interest = { ignoresTasks: true };

export const hasOnlyTasks = (changes: readonly { readonly kind: string }[]): boolean =>
  changes.every(({ kind }) => kind === 'task');
