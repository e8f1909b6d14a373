/** Skein's own records on secrets and configs. */
import { label } from './label.ts';

export const SECRETS = {
  sentFileIgnored: label('com.skein.sent-file.ignored', ['secret'], {
    deployer: true,
    meaning:
      '`true` if Git ignores the [writable file](../data/relative-bind-mounts.md#files-that-a-service-writes-to)',
  }),
  sentFileOwner: label('com.skein.sent-file.owner', ['secret'], {
    deployer: true,
    meaning: "The file's owner in a container that starts as root: `UID:GID`, or `any` from a Mac",
  }),
  sentFile: label('com.skein.sent-file', ['secret'], {
    deployer: true,
    meaning: 'The path of the [sent file](../reference/mount-rules.md) that it holds',
  }),
  name: label('com.skein.name', ['secret', 'config'], {
    deployer: true,
    meaning: 'Its name without the [version suffix](../deploy/secrets.md#rotate-a-secret)',
  }),
  digest: label('com.skein.digest', ['secret'], {
    deployer: true,
    meaning: 'A salted SHA-256 hash of the data, by which a deploy detects a change',
  }),
};
