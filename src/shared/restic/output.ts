/** Reads what restic prints. Versions differ: 0.14 exits with 1 for every failure, and newer ones write errors as JSON. */
import { isRecord } from '../kit/is-record.ts';

export type JsonObject = Readonly<Record<string, unknown>>;

/** Undefined for a line that is not JSON, which restic also prints with --json. */
export function jsonOf(line: string): unknown {
  try {
    return JSON.parse(line.replace(/^[^[{]{0,8}/, ''));
  } catch {
    return undefined;
  }
}

export const textIn = (object: JsonObject, key: string): string =>
  typeof object[key] === 'string' ? object[key] : '';

export const numberIn = (object: JsonObject, key: string): number =>
  typeof object[key] === 'number' ? object[key] : 0;

const ERRNO_TEXTS: Readonly<Record<number, string>> = {
  1: 'operation not permitted',
  2: 'no such file or directory',
  5: 'input/output error',
  13: 'permission denied',
  20: 'not a directory',
  24: 'too many open files',
  28: 'no space left on device',
  116: 'stale file handle',
};

/** Before 0.17.1, restic prints most errors as `{}`. */
const NO_CAUSE = 'this restic does not print the cause (0.17.1 and newer do)';

export type Message = {
  readonly text: string;
  /** The file that could not be read or written. */
  readonly item?: string;
};

/** The messages in a line of standard error. */
export function messagesOf(line: string): readonly Message[] {
  const json = line.startsWith('{') ? jsonOf(line) : undefined;
  if (!isRecord(json)) return line.trim() === '' ? [] : [{ text: line.trim() }];
  const { error } = json;
  if (!isRecord(error)) return textIn(json, 'message').split('\n').flatMap(messagesOf);
  // The scan only estimates the backup's size.
  if (json['during'] === 'scan') return [];
  const errno = numberIn(error, 'Err');
  const unnamed = errno === 0 ? NO_CAUSE : `error number ${errno}`;
  const cause = textIn(error, 'message') || (ERRNO_TEXTS[errno] ?? unnamed);
  const item = textIn(json, 'item');
  if (item === '') return [{ text: cause }];
  return [{ text: cause.includes(item) ? cause : `${item}: ${cause}`, item }];
}

export type ResticFailure = 'no-repository' | 'wrong-password' | 'locked' | 'other';

export class ResticError extends Error {
  override readonly name = 'ResticError';
  readonly failure: ResticFailure;

  constructor(failure: ResticFailure, message: string) {
    super(message);
    this.failure = failure;
  }
}

export const hasFailure = (error: unknown, failure: ResticFailure): boolean =>
  error instanceof ResticError && error.failure === failure;

const MESSAGE_LENGTH_MAX = 400;

/** It is stored and shown in terminals, and may quote a file's name or a server's response. */
export const printable = (text: string): string =>
  text.replaceAll(/\p{Cc}+/gu, ' ').slice(0, MESSAGE_LENGTH_MAX);

/** The result is printable. */
const withRemedy = (cause: string, remedy: string): string =>
  printable(cause)
    .slice(0, MESSAGE_LENGTH_MAX - remedy.length)
    .replace(/\.$/, '') + remedy;

/** Servers word a full disk, a quota and a revoked key in many ways, so it names both fixes. */
export const withTargetRemedy = (cause: string): string =>
  withRemedy(
    cause,
    '. If the target is full, enlarge it. If its key or address has changed, repeat "skein backup target create"',
  );

const UNREAD_SNAPSHOT = /(?:could not load|failed to load|Error loading) snapshots?\b ?([\da-f]*)/;

/** Restic could not read a snapshot's file. */
export class UnreadSnapshotError extends ResticError {
  /** The start of the snapshot's ID; empty if restic names none. */
  readonly id: string;
  /** A retention that runs meanwhile may have deleted it. */
  readonly isDeleted: boolean;

  private constructor(id: string, cause: string) {
    const remedy = id && `. If it is damaged, move snapshots/${id}* out of its repository`;
    super(
      'other',
      withRemedy(`a backup, which may be the newest, is unreadable: ${cause}`, remedy),
    );
    this.id = id;
    this.isDeleted = /no such file|does not exist/.test(cause);
  }

  /** Undefined if the message is about something else. */
  static in(message: string): UnreadSnapshotError | undefined {
    const match = UNREAD_SNAPSHOT.exec(message);
    if (match === null) return undefined;
    return new UnreadSnapshotError(match[1] ?? '', message.slice(match.index));
  }
}

const ABSENT =
  /repository does not exist|unable to open config file.*(?:no such file or directory|(?:key|bucket) does not exist)/i;

const UNWRITTEN = /unable to (?:save snapshot|create lock)/;

/** The error for a run that has failed with these messages. */
export function errorOf(exit: number | string, messages: readonly string[]): ResticError {
  const find = (pattern: RegExp): string | undefined => messages.find((each) => pattern.test(each));
  if (find(/wrong password or no key found/)) {
    return new ResticError('wrong-password', 'the passphrase is wrong');
  }
  if (find(ABSENT)) return new ResticError('no-repository', 'the repository does not exist');
  const lock = find(/repository is already locked/)?.replace(/^.*?(?=repository is)/, '');
  if (lock !== undefined) return new ResticError('locked', printable(`the ${lock}`));
  const unread = UnreadSnapshotError.in(find(UNREAD_SNAPSHOT) ?? '');
  if (unread !== undefined) return unread;
  const fatal = find(/^Fatal: /);
  // These two only count the errors before them.
  const isSummary = /There were \d+ errors|repository contains errors/.test(fatal ?? '');
  const first = messages[0];
  const text = isSummary && first !== fatal ? `${fatal}, such as: ${first}` : (fatal ?? first);
  const ending = typeof exit === 'number' ? `exited with code ${exit}` : `was killed by ${exit}`;
  const cause =
    text === undefined ? `restic ${ending}` : `restic: ${text.replace(/^(?:Fatal: )+/, '')}`;
  return new ResticError(
    'other',
    UNWRITTEN.test(cause) ? withTargetRemedy(cause) : printable(cause),
  );
}
