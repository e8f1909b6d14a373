/** `skein volume ls`. */
import { Flags } from '@oclif/core';
import { hasDrills } from '../../../shared/model/backups/drills.ts';
import { modeName } from '../../../shared/model/data/volumes.ts';
import type { NamedVolume } from '../../../shared/wire/gen/volumes.ts';
import { ClientCommand, listFlags } from '../../cli/base-commands/client-command.ts';
import { withCluster } from '../../cli/connection.ts';
import { filtersOf } from '../../cli/flags/filters.ts';
import { listVolumes } from '../../cli/volume/lookup.ts';
import { placeNotes, workNotes } from '../../cli/volume/notes.ts';
import {
  DRILL_COLUMN,
  keptRows,
  POOL_COLUMN,
  REASON_COLUMN,
  separateRows,
  stateText,
  VOLUME_COLUMNS,
  volumeJson,
} from '../../cli/volume/present.ts';
import { looseHint, protectionNotes } from '../../../shared/client/data-notes.ts';
import { warningsOf } from '../../cli/present/plan.ts';
import { referenceOf } from '../../../shared/model/data/volume-reference.ts';
import { mountsInUse, volumeTitle, withTitles } from '../../../shared/model/data/volume-titles.ts';

const FILTERS: Readonly<Record<string, (volume: NamedVolume, value: string) => boolean>> = {
  name: (volume, value) =>
    [volume.name, volumeTitle(volume)].some((each) => each.startsWith(value)),
  node: ({ hostname, nodeIds }, value) => hostname === value || nodeIds.includes(value),
  mode: ({ mode }, value) => modeName(mode) === value,
  service: ({ usedBy }, value) => usedBy.includes(value),
  state: (volume, value) => stateText(volume) === value,
};

const splitNote = ({ name, split }: NamedVolume): string | undefined =>
  split?.problem ? `volume ${name}: ${split.problem}: ${split.command}` : undefined;

export class VolumeLsCommand extends ClientCommand {
  static override summary = 'List named volumes and the nodes that have their data';
  static override description = `Filters: ${Object.keys(FILTERS).join(', ')}.`;
  static override names = { '--filter': 'filter' } as const;
  static override flags = {
    ...listFlags,
    all: Flags.boolean({
      char: 'a',
      description:
        'Also list local mirrors, standby copies and data that was set aside, with the reason',
    }),
    quiet: Flags.boolean({ char: 'q', description: 'Print only volume names' }),
  };

  async run(): Promise<void> {
    const { flags } = await this.parse(VolumeLsCommand);
    const filters = [...filtersOf(flags.filter, Object.keys(FILTERS))];
    const volumes = await withCluster(flags.socket, listVolumes);
    const isTable = !flags.quiet && flags.format === 'table';
    // Scripts get one row for each name; the JSON has the separate volumes in a field.
    const all = volumes.flatMap((volume) => [
      volume,
      ...(isTable ? separateRows(volume) : []),
      ...(flags.all ? keptRows(volume) : []),
    ]);
    const rows = all.filter((volume) =>
      filters.every(([key, values]) => values.some((value) => FILTERS[key]?.(volume, value))),
    );
    this.list(flags, {
      rows,
      id: (volume) => referenceOf(volume, all),
      columns: () => [
        ...VOLUME_COLUMNS,
        ...(flags.all ? [REASON_COLUMN] : []),
        ...(volumes.some(hasDrills) || flags.format.includes('.Drill') ? [DRILL_COLUMN] : []),
        ...(volumes.some(({ isPooled }) => isPooled) || flags.format.includes('.Pool')
          ? [POOL_COLUMN]
          : []),
      ],
      json: volumeJson,
    });
    if (!isTable) return;
    const notes = [looseHint, splitNote, placeNotes, workNotes, protectionNotes];
    const found = rows.flatMap((row) => notes.flatMap((note) => note(row, volumes) ?? []));
    const text = [...new Set(found.map((each) => warningsOf([each])))].join('');
    this.terminal.err(withTitles(text, mountsInUse(volumes)));
  }
}
