/** How the history and the console name the outcome of a release that was undone. */

/** @param upgrades the services that have kept their new image */
export const undoneText = (outcome: string, upgrades: readonly string[]): string =>
  upgrades.length === 0
    ? `${outcome} (rolled back)`
    : `${outcome} (rolled back, except ${upgrades.join(', ')})`;
