/** Bugs in the life of a volume, planted to show that the simulation finds them. */
import type { Bug } from '../../planted.ts';

const CLAIM = 'src/main/orchestration/leader/volumes/claim.ts';
const VOLUMES = 'src/main/workloads/volumes';

export const LIFE_BUGS: Readonly<Record<string, Bug>> = {
  'life-reader-placed-anywhere': {
    what: 'a reader starts away from a volume that has no record yet',
    seed: 4,
    file: CLAIM,
    changes: [{ right: 'onlyReads && hasMadeEmpty(tx, row, reported)', wrong: 'onlyReads' }],
  },
  'life-options-placed-anywhere': {
    what: 'a task starts away from a volume that was made with options',
    seed: 3,
    file: CLAIM,
    changes: [{ right: '!isLocal)) return keepOnHolders();', wrong: '!isLocal)) return false;' }],
  },
  'life-failover-by-clock': {
    what: 'a failover takes the data with the latest date',
    seed: 85,
    file: 'src/shared/model/data/volume-moves.ts',
    changes: [
      {
        right: '.toSorted(newestFirst)',
        wrong:
          '.toSorted((...pair) => pair.map(({ at, position }) => millisOf(position.isCopy ? at : position.latest)).reduce((a, b) => b - a))',
      },
    ],
  },
  'life-unconfirmed-volume-deleted': {
    what: 'a removal deletes a volume that has appeared after its question',
    seed: 1,
    file: `${VOLUMES}/stack-removal.ts`,
    changes: [{ right: 'confirmed.includes(name)', wrong: 'true' }],
  },
  'life-external-forgotten': {
    what: 'a removal deletes an external volume that no service mounts any more',
    seed: 32,
    file: `${VOLUMES}/stack-data.ts`,
    changes: [{ right: 'if (declarationOf(', wrong: 'if (mounts.length > 0 && declarationOf(' }],
  },
  'life-point-loses-a-part': {
    what: "a removed stack's restore point is listed without its external volume",
    seed: 1,
    file: `${VOLUMES}/backups/catalog.ts`,
    changes: [{ right: 'named.has(each.recordId)', wrong: 'false' }],
  },
};
