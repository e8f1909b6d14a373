/** Backup targets: their locations, passphrases and credentials, and how they are laid out. */
import { S3_OPTION_NAMES, s3OptionProblem } from './s3-options.ts';

export const BACKUP_TARGETS_MAX = 20;
export const BACKUP_LOCATION_LENGTH_MAX = 1024;
export const BACKUP_PASSPHRASE_LENGTH_MAX = 1024;
export const BACKUP_CREDENTIALS_LENGTH_MAX = 16_384;

/** In a directory target. It holds the target's ID, so that an unmounted share is not taken for an empty one. */
export const TARGET_ID_FILE = 'skein-target-id';

/** The repository with the cluster's state. Its password is the target's passphrase. */
export const CLUSTER_REPOSITORY = 'cluster';
/** The backups of `skein cluster upgrade` in a manager's state directory. They are deleted with the raft log. */
export const UPGRADE_BACKUPS = 'raft/before-upgrade';

/** The file of `skein cluster backup` in each of that repository's snapshots. */
export const CLUSTER_FILE = 'cluster.backup';

export const VOLUMES_DIRECTORY = 'volumes';

export const volumeRepository = (name: string, recordId: string): string =>
  `${VOLUMES_DIRECTORY}/${name}-${recordId}`;

/** The reverse of `volumeRepository`, for an entry of that directory. IDs have no hyphen. */
export function volumeOfRepository(entry: string): { name: string; recordId: string } | undefined {
  const [, name, recordId] = /^([a-z\d][\w.-]*)-([a-z\d]+)$/i.exec(entry) ?? [];
  return name === undefined || recordId === undefined ? undefined : { name, recordId };
}

export const isS3 = (location: string): boolean => location.startsWith('s3:');

export const withoutTrailingSlash = (location: string): string =>
  location.replace(/(?<=.)\/+$/, '');

export function targetNameProblem(name: string): string | undefined {
  if (/^[a-z\d][\w.-]{0,63}$/i.test(name)) return undefined;
  return 'the name must start with a letter or digit, and have at most 64 letters, digits, ".", "_" and "-"';
}

export function locationProblem(location: string): string | undefined {
  if (location.length > BACKUP_LOCATION_LENGTH_MAX) {
    return `the location is limited to ${BACKUP_LOCATION_LENGTH_MAX} characters`;
  }
  if (/\p{Cc}/u.test(location)) return 'the location contains a control character';
  if (location.startsWith('/')) return undefined;
  const example = 's3:https://s3.example.com/BUCKET/PREFIX';
  if (!isS3(location)) return `the location must be an absolute path, or a URL such as ${example}`;
  const address = location.slice('s3:'.length);
  const url = URL.parse(/^https?:\/\//.test(address) ? address : `https://${address}`);
  if (address.startsWith('/') || url === null || url.pathname.length < 2 || /[?#]/.test(address)) {
    return `an S3 location needs the server and the bucket, as in ${example}`;
  }
  if (url.username === '' && url.password === '') return undefined;
  return 'the URL must not contain credentials; pass them with --credentials-file';
}

export function passphraseProblem(passphrase: string): string | undefined {
  if (passphrase === '') return 'the passphrase is empty';
  if (passphrase.length > BACKUP_PASSPHRASE_LENGTH_MAX) {
    return `the passphrase is limited to ${BACKUP_PASSPHRASE_LENGTH_MAX} characters`;
  }
  return /[\p{Cc}\uFFFD]/u.test(passphrase)
    ? 'the passphrase must be one line of UTF-8 text; create one with "head -c 32 /dev/urandom | base64"'
    : undefined;
}

export type Credentials = Readonly<Record<string, string>>;

const REQUIRED = ['AWS_ACCESS_KEY_ID', 'AWS_SECRET_ACCESS_KEY'];
const VARIABLES = [...REQUIRED, 'AWS_DEFAULT_REGION', 'AWS_SESSION_TOKEN', ...S3_OPTION_NAMES];

/**
 * Reads an environment file, or an AWS credentials file with one profile.
 * @throws Error that names a line by its number, never by its content
 */
export function parseCredentials(text: string): Credentials {
  if (text.length > BACKUP_CREDENTIALS_LENGTH_MAX) {
    throw new Error(`the file is limited to ${BACKUP_CREDENTIALS_LENGTH_MAX} characters`);
  }
  const credentials: Record<string, string> = {};
  for (const [index, line] of text.split('\n').entries()) {
    if (/^(?:$|[#;[])/.test(line.trim())) continue;
    const [, key = '', value = ''] = /^(?:export\s+)?([\w.-]+)\s*=\s*(.*)$/.exec(line.trim()) ?? [];
    const name = key.startsWith('s3.')
      ? key
      : key.toUpperCase().replace(/^(?:AWS_)?REGION$/, 'AWS_DEFAULT_REGION');
    if (!VARIABLES.includes(name)) {
      throw new Error(`line ${index + 1} is not KEY=VALUE with one of ${VARIABLES.join(', ')}`);
    }
    if (name in credentials) throw new Error(`line ${index + 1} sets ${name} a second time`);
    credentials[name] = value.replace(/^(["'])(.*)\1$/, '$2');
  }
  return credentials;
}

/** S3 needs a key: without one, restic would look for the host's own credentials. */
export function credentialsProblem(location: string, credentials: Credentials): string | undefined {
  const entries = Object.entries(credentials);
  if (!isS3(location)) return entries.length === 0 ? undefined : 'a directory takes no credentials';
  if (REQUIRED.some((name) => !credentials[name])) {
    return `S3 needs ${REQUIRED.join(' and ')}; put them in a file, and pass it with --credentials-file`;
  }
  const [invalid] = entries.flatMap(([name, value]) => s3OptionProblem(name, value) ?? []);
  if (invalid !== undefined) return invalid;
  const isValid = entries.every(
    ([name, value]) =>
      VARIABLES.includes(name) &&
      value.length <= BACKUP_CREDENTIALS_LENGTH_MAX &&
      !/\p{Cc}/u.test(value),
  );
  return isValid
    ? undefined
    : `the credentials may only set ${VARIABLES.join(', ')}, to one line each`;
}

/** A backup is named by the first digits of its restic snapshot, as restic shows it. */
export const shortBackupId = (id: string): string => id.slice(0, 8);

/** Restic's host for all snapshots of a volume, which may move. A tag with this prefix names the node. */
export const VOLUME_HOST = 'skein';
/** The host for snapshots without data. Their retention is separate, so they displace no other snapshot. */
export const EMPTY_VOLUME_HOST = 'skein-empty';
export const NODE_TAG = 'node=';

export const DEFAULT_RETENTION = { last: 3, hourly: 0, daily: 7, weekly: 4, monthly: 6, yearly: 0 };

/** Precedes an ID that the snapshots of one capture share. */
export const PAUSE_TAG = 'pause=';

/** These complete a sentence about a backup. */
export const EMPTY_BACKUP =
  'has no files, or only empty ones. Check that the service keeps its data in the volume, and that ' +
  '"exclude" does not match all of it. Older backups are kept';
export const SKIPPED_HOOKS =
  'was made without its before and after commands, because no task was running. A dump in it may be old';

export const DEFAULT_DRILL_TIMEOUT_MS = 600_000;

/** Part of a backup's error, in which a restore looks for it. */
export const incompleteBackupText = (id: string): string =>
  `backup ${id} is incomplete and could not be removed`;

/** The ID under which a node reports the progress of a volume's backup, among its jobs. */
export const backupJobId = (recordId: string): string => `backup-${recordId}`;
