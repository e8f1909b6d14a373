/** Bugs in `cluster patch`, planted to show that the simulation finds them. */
import type { Bug } from '../planted.ts';

const PATCH = 'src/main/cli/hosts/patch';

export const PATCH_BUGS: Readonly<Record<string, Bug>> = {
  'patch-quorum-before-reboot': {
    what: 'the quorum is not checked again between the installation and the reboot',
    seed: 19,
    file: `${PATCH}/run.ts`,
    changes: [
      {
        right: "const state = await this.#untilSpared();\n    this.#report('rebooting');",
        wrong: "const state = await this.#read();\n    this.#report('rebooting');",
      },
    ],
  },
  'patch-failover-ready': {
    what: 'the next server does not wait until automatic failover is ready again',
    seed: 14,
    file: `${PATCH}/baseline.ts`,
    changes: [{ right: '  whyUnprotected(baseline, state) ??\n', wrong: '' }],
  },
  'patch-pinned-moves': {
    what: 'a group moves if only one of its volumes has the mode follow',
    seed: 7,
    file: 'src/main/workloads/volumes/moves/begin.ts',
    changes: [
      {
        right: 'if (!allowsMove(mode, staysOnNode)) {',
        wrong: 'if (!group.some(({ value }) => allowsMove(value.mode, staysOnNode))) {',
      },
    ],
  },
};
