/** Skein's own records on volumes and mounts. */
import { label } from './label.ts';

export const VOLUMES = {
  directory: label('com.skein.directory', ['mount'], {
    deployer: true,
    meaning:
      'The volume [stands for a relative directory](../data/relative-bind-mounts.md#directories-that-become-volumes), which had this `UID:GID:MODE`',
  }),
  directoryWhole: label('com.skein.directory.whole', ['mount'], {
    deployer: true,
    meaning: "The directory's empty subdirectories are sent even if it has no file",
  }),
  restarts: label('com.skein.restarts', ['container'], {
    meaning: 'The earlier tasks of its slot, whose files outside their mounts this one takes over',
  }),
  fromCompose: label('com.skein.from-compose', ['Docker volume'], {
    meaning:
      "A deploy has copied data of Docker Compose into it. The project's containers had last started at this time, in milliseconds",
  }),
  dataOf: label('com.skein.data-of', ['Docker volume'], {
    meaning: 'It holds a copy of the named volume, or data that was set aside',
  }),
  volumeRecord: label('com.skein.volume.record', ['mount'], {
    meaning:
      'The record of the data that the task must find in the volume. Only nodes receive it: a service spec may not contain it',
  }),
  volumeEpoch: label('com.skein.volume.epoch', ['mount'], {
    meaning: 'The epoch of that data. A service spec may not contain it',
  }),
  volumePool: label('com.skein.volume.pool', ['mount'], {
    meaning:
      'The volume is new and has copies or backups, so a node with a pool creates it there. A service spec may not contain it',
  }),
};
